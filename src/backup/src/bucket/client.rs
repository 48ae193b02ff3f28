//! A blocking client for the objects under one prefix of an S3-compatible bucket.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{StreamExt as _, TryStreamExt as _};
use object_store::aws::{AmazonS3, AmazonS3Builder, AwsCredential};
use object_store::client::{HttpClient, HttpConnector};
use object_store::path::Path;
use object_store::{
    ClientOptions, CredentialProvider, MultipartUpload, ObjectMeta, ObjectStore as _,
    ObjectStoreExt as _, RetryConfig,
};
use peat_gateway_config::{BucketUrl, Environment as _, Process};
use peat_gateway_host::causes::chain;
use peat_gateway_keys::AwsIdentity;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

/// The size of an upload's parts. S3 allows 10,000, which limits a backup to 156 GiB.
const PART_BYTES: usize = 16 << 20;
/// Timeout for uploading a part, which takes 75 kbit/s.
const PART_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// Timeout for any other request, and for a download to make progress.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Remedies for S3's error codes.
const REMEDIES: [(&str, &str); 7] = [
    ("NoSuchBucket", "create the bucket"),
    ("NoSuchKey", "check the backup's name, or pass only the prefix"),
    ("InvalidAccessKeyId", "check AWS_ACCESS_KEY_ID"),
    ("SignatureDoesNotMatch", "check AWS_SECRET_ACCESS_KEY"),
    (
        "AccessDenied",
        "allow s3:ListBucket, GetObject, PutObject, DeleteObject and AbortMultipartUpload on the prefix",
    ),
    ("AuthorizationHeaderMalformed", "add the bucket's region to the URL, as ?region=REGION"),
    ("redirect", "add the bucket's region to the URL, as ?region=REGION"),
];

/// Must be used on a thread that may block, and within a Tokio runtime.
pub(super) struct Client {
    store: AmazonS3,
    prefix: Path,
    stop: CancellationToken,
}

impl Client {
    /// Builds the client without connecting. `stop` cancels its requests.
    pub(super) fn new(url: &BucketUrl, stop: CancellationToken) -> io::Result<Self> {
        let variables = Process.variables();
        let variable = |names: [&str; 2]| {
            names
                .iter()
                .find_map(|name| variables.get(*name).filter(|value| !value.is_empty()).cloned())
        };
        let region = url.region.clone().or_else(|| variable(["AWS_REGION", "AWS_DEFAULT_REGION"]));
        let region = region.unwrap_or_else(|| "us-east-1".to_owned());
        let endpoint =
            url.endpoint.clone().or_else(|| variable(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]));
        let http = peat_gateway_net::builder(None).map_err(io::Error::other)?;
        let http =
            http.connect_timeout(CONNECT_TIMEOUT).redirect(reqwest::redirect::Policy::none());
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(&url.bucket)
            .with_credentials(Arc::new(Identity(AwsIdentity::new(&region, None))))
            .with_region(region)
            // The objects are encrypted and authenticated, and requests are signed.
            .with_allow_http(true)
            .with_retry(RetryConfig { max_retries: 3, ..RetryConfig::default() })
            .with_http_connector(Connector(http.build().map_err(io::Error::other)?));
        if let Some(endpoint) = endpoint {
            builder = builder.with_endpoint(endpoint.trim_end_matches('/'));
        }
        let prefix = Path::parse(&url.path).map_err(io::Error::other)?;
        Ok(Self { store: builder.build().map_err(describe)?, prefix, stop })
    }

    /// Lists the objects directly under the prefix, by name.
    pub(super) fn list(&self) -> io::Result<Vec<ObjectMeta>> {
        let mut objects =
            self.wait(REQUEST_TIMEOUT, self.store.list_with_delimiter(Some(&self.prefix)))?.objects;
        objects.sort_by(|one, other| one.location.cmp(&other.location));
        Ok(objects)
    }

    pub(super) fn delete(&self, name: &str) -> io::Result<()> {
        self.wait(REQUEST_TIMEOUT, self.store.delete(&self.path(name)))
    }

    pub(super) fn download(&self, name: &str) -> io::Result<impl Read + use<'_>> {
        let found = self.wait(REQUEST_TIMEOUT, self.store.get(&self.path(name)))?;
        let mut chunks = found.into_stream().map_ok(Vec::from).fuse();
        let next = move || self.wait(REQUEST_TIMEOUT, chunks.try_next());
        Ok(Download { next, chunk: io::Cursor::default() })
    }

    /// Uploads what `write` writes. The object appears only once it is complete.
    pub(super) fn upload(
        &self,
        name: &str,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        let parts = self.wait(REQUEST_TIMEOUT, self.store.put_multipart(&self.path(name)))?;
        let mut upload = Upload { client: self, parts, part: Vec::new() };
        let result = write(&mut upload).and_then(|()| upload.send_part());
        let result =
            result.and_then(|()| self.wait(PART_TIMEOUT, upload.parts.complete()).map(drop));
        // Parts are billed until they are deleted. If this fails too, the bucket's lifecycle rule deletes them.
        result.inspect_err(|_| drop(self.wait(REQUEST_TIMEOUT, upload.parts.abort())))
    }

    fn path(&self, name: &str) -> Path {
        self.prefix.parts().chain([name.into()]).collect()
    }

    fn wait<T>(
        &self,
        timeout: Duration,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> io::Result<T> {
        let request =
            self.stop.run_until_cancelled(async { tokio::time::timeout(timeout, request).await });
        match Handle::current().block_on(Box::pin(request)) {
            Some(Ok(result)) => result.map_err(describe),
            Some(Err(_)) => Err(io::Error::other(format!(
                "the server didn't respond within {} s",
                timeout.as_secs()
            ))),
            None => Err(io::Error::other("the node is stopping")),
        }
    }
}

/// Keeps only S3's error code, because some error bodies repeat the request's headers.
#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn describe(error: object_store::Error) -> io::Error {
    let text = chain(&error);
    let code = text.split_once("<Code>").and_then(|(_, rest)| rest.split_once("</Code>"));
    let cause = code.map_or(text.as_str(), |(code, _)| code);
    let remedy = REMEDIES.iter().find(|(part, _)| cause.contains(part));
    io::Error::other(
        remedy.map_or_else(|| cause.to_owned(), |(_, remedy)| format!("{cause}; {remedy}")),
    )
}

struct Upload<'c> {
    client: &'c Client,
    parts: Box<dyn MultipartUpload>,
    part: Vec<u8>,
}

impl Upload<'_> {
    fn send_part(&mut self) -> io::Result<()> {
        let part = std::mem::take(&mut self.part);
        self.client.wait(PART_TIMEOUT, self.parts.put_part(part.into()))
    }
}

impl Write for Upload<'_> {
    /// Some servers require all parts but the last to have the same size, and reject an empty one.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.part.len() == PART_BYTES && !bytes.is_empty() {
            self.send_part()?;
        }
        self.part.write(bytes.get(..PART_BYTES - self.part.len()).unwrap_or(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Download<F> {
    next: F,
    chunk: io::Cursor<Vec<u8>>,
}

impl<F: FnMut() -> io::Result<Option<Vec<u8>>>> Read for Download<F> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.chunk.read(into)?;
            if count > 0 || into.is_empty() {
                return Ok(count);
            }
            let Some(chunk) = (self.next)()? else { return Ok(0) };
            self.chunk = io::Cursor::new(chunk);
        }
    }
}

/// Gives the library a client with the gateway's trust store and proxies.
#[derive(Debug)]
struct Connector(reqwest::Client);

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.0.clone()))
    }
}

#[derive(Debug)]
struct Identity(AwsIdentity);

#[async_trait::async_trait]
impl CredentialProvider for Identity {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let credentials = self.0.credentials().await.map_err(|cause| {
            let remedy = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use an IAM role";
            let source = format!("could not load AWS credentials: {cause}; {remedy}").into();
            object_store::Error::Generic { store: "S3", source }
        })?;
        Ok(Arc::new(AwsCredential {
            key_id: credentials.access_key_id().to_owned(),
            secret_key: credentials.secret_access_key().to_owned(),
            token: credentials.session_token().map(str::to_owned),
        }))
    }
}
