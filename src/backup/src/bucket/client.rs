//! A blocking client for the objects under one prefix of an S3-compatible bucket.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::stream::{StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore as _, ObjectStoreExt as _};
use peat_gateway_config::{BucketUrl, Environment as _, Process};
use peat_gateway_host::blocking::block_on;
use peat_gateway_keys::AwsIdentity;
use peat_gateway_net::{aws_authorities, s3_fips_url};
use peat_gateway_s3 as s3;
use peat_gateway_s3::{Bucket, Cause};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

/// The size of an upload's parts. S3 allows 10,000, which limits a backup to 156 GiB.
const PART_BYTES: usize = 16 << 20;
/// Timeout for uploading a part, which takes 75 kbit/s.
const PART_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// Timeout for any other request, and for a download to make progress.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Must be used on a thread that may block, and within a Tokio runtime.
pub(super) struct Client {
    bucket: Bucket,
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
        let fips_url = s3_fips_url(&url.bucket, &region, endpoint.as_deref());
        let fips_url = fips_url.map_err(io::Error::other)?;
        let authorities = aws_authorities().map_err(io::Error::other)?;
        let http = peat_gateway_net::builder(authorities).map_err(io::Error::other)?;
        let http =
            http.connect_timeout(CONNECT_TIMEOUT).redirect(reqwest::redirect::Policy::none());
        let settings = s3::Settings {
            name: &url.bucket,
            region: &region,
            endpoint: fips_url.as_deref().or(endpoint.as_deref()),
            is_virtual_hosted: fips_url.is_some(),
            encryption: url.sse.as_deref(),
            kms_key_id: url.kms_key_id.as_deref(),
            retries: 3,
        };
        let identity = Arc::new(AwsIdentity::new(&region, None));
        let bucket = Bucket::new(&settings, http.build().map_err(io::Error::other)?, identity);
        let prefix = Path::parse(&url.path).map_err(io::Error::other)?;
        Ok(Self { bucket: bucket.map_err(io::Error::other)?, prefix, stop })
    }

    /// Lists the objects directly under the prefix, by name.
    pub(super) fn list(&self) -> io::Result<Vec<ObjectMeta>> {
        let listing = self.request(self.bucket.store().list_with_delimiter(Some(&self.prefix)));
        let mut objects = listing?.objects;
        objects.sort_by(|one, other| one.location.cmp(&other.location));
        Ok(objects)
    }

    pub(super) fn delete(&self, name: &str) -> io::Result<()> {
        self.request(self.bucket.store().delete(&self.path(name)))
    }

    pub(super) fn download(&self, name: &str) -> io::Result<impl Read + use<'_>> {
        let found = self.request(self.bucket.store().get(&self.path(name)))?;
        let mut chunks = found.into_stream().map_ok(Vec::from).fuse();
        let next = move || self.request(chunks.try_next());
        Ok(Download { next, chunk: io::Cursor::default() })
    }

    /// Uploads what `write` writes. The object appears only once it is complete.
    pub(super) fn upload(
        &self,
        name: &str,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        let parts = self.wait(REQUEST_TIMEOUT, self.bucket.upload(self.path(name)))?;
        let mut upload = Upload { client: self, parts, part: Vec::new() };
        let result = write(&mut upload).and_then(|()| upload.send_part());
        let result = result.and_then(|()| self.wait(PART_TIMEOUT, upload.parts.complete()));
        result.inspect_err(|_| drop(self.wait(REQUEST_TIMEOUT, upload.parts.abort().map(Ok))))
    }

    fn request<T>(&self, request: impl Future<Output = object_store::Result<T>>) -> io::Result<T> {
        self.wait(REQUEST_TIMEOUT, async { self.bucket.checked(request.await).await })
    }

    fn path(&self, name: &str) -> Path {
        self.prefix.parts().chain([name.into()]).collect()
    }

    fn wait<T>(
        &self,
        timeout: Duration,
        request: impl Future<Output = Result<T, s3::Error>>,
    ) -> io::Result<T> {
        let request =
            self.stop.run_until_cancelled(async { tokio::time::timeout(timeout, request).await });
        match block_on(&Handle::current(), Box::pin(request))? {
            Some(Ok(result)) => result.map_err(describe),
            Some(Err(_)) => Err(io::Error::other(format!(
                "the server didn't respond within {} s",
                timeout.as_secs()
            ))),
            None => Err(io::Error::other("the node is stopping")),
        }
    }
}

/// The error is logged, so it lacks the server's own message.
fn describe(s3::Error { cause, summary, .. }: s3::Error) -> io::Error {
    let remedy = match cause {
        Cause::NoBucket => "; create the bucket",
        Cause::NoObject => "; check the backup's name, or pass only the prefix",
        Cause::WrongRegion => "; add the bucket's region to the URL, as ?region=REGION",
        Cause::UnknownKey => "; check AWS_ACCESS_KEY_ID",
        Cause::WrongSecret => "; check AWS_SECRET_ACCESS_KEY",
        Cause::Expired => "; renew the node's AWS credentials",
        Cause::Denied => {
            "; allow s3:ListBucket, GetObject, PutObject, DeleteObject and AbortMultipartUpload on the prefix"
        }
        Cause::Encryption => {
            "; add sse=… or kms_key_id=… to the URL, and allow the use of that key"
        }
        Cause::Unreachable | Cause::Busy | Cause::NoChecksum | Cause::Other => "",
    };
    io::Error::other(format!("{summary}{remedy}"))
}

struct Upload<'c> {
    client: &'c Client,
    parts: s3::Upload<'c>,
    part: Vec<u8>,
}

impl Upload<'_> {
    fn send_part(&mut self) -> io::Result<()> {
        let part = std::mem::take(&mut self.part);
        self.client.wait(PART_TIMEOUT, self.parts.put_part(part))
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
