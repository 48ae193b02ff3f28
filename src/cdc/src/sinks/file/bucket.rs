//! Stores the objects of the partitioned layout in an S3-compatible bucket.

use std::error::Error;
use std::sync::Arc;

use object_store::aws::{AmazonS3, AmazonS3Builder, AwsCredential};
use object_store::client::{HttpConnector, HttpError, HttpErrorKind};
use object_store::path::Path;
use object_store::{ClientOptions, CredentialProvider, ObjectStoreExt, RetryConfig};
use peat_gateway_api_types::{S3Options, SinkOptions};
use peat_gateway_host::causes::chain;

use super::config::{self, DEFAULT_REGION};
use super::partitions::Store;
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::outbound::HttpClient;
use crate::sinks::tls::Tls;
use crate::sinks::{Failure, Invalid, OpenContext, aws, server_url};

/// Remedies for S3's error codes.
const REMEDIES: [(&str, &str); 7] = [
    ("NoSuchBucket", "create the bucket"),
    ("InvalidAccessKeyId", "check the sink's user, which is the access key ID"),
    ("SignatureDoesNotMatch", "check the sink's password, which is the secret access key"),
    ("ExpiredToken", "give the sink new credentials"),
    ("AccessDenied", "allow s3:PutObject on the prefix"),
    ("AuthorizationHeaderMalformed", "set the sink's region to the bucket's"),
    ("redirect", "set the sink's region to the bucket's"),
];

/// A folder in a bucket.
pub(super) struct Bucket {
    store: AmazonS3,
    folder: String,
    client: HttpClient,
    identity: Arc<aws::Identity>,
    /// The secrets to mask in responses.
    credentials: SinkCredentials,
}

impl Bucket {
    /// Builds the client without connecting. `folder` follows the prefix in the options.
    pub(super) fn new(
        (s3, options): (&S3Options, &SinkOptions),
        folder: &str,
        context: &OpenContext<'_>,
    ) -> Result<Self, Invalid> {
        let ((name, prefix), endpoint) = (config::bucket(s3)?, config::endpoint(s3));
        let region = s3.region.as_deref().unwrap_or(DEFAULT_REGION);
        let url = server_url::parse(&endpoint, &["http", "https"])?;
        let client = HttpClient::new(url, Tls::read(context.credentials)?.rustls(), context)?;
        let identity = Arc::new(aws::Identity::new(region, options, context.credentials)?);
        let store = AmazonS3Builder::new()
            .with_bucket_name(name)
            .with_region(region)
            .with_endpoint(endpoint.trim_end_matches('/'))
            .with_virtual_hosted_style_request(config::is_virtual_hosted(s3))
            .with_allow_http(true)
            .with_credentials(Arc::clone(&identity) as _)
            // The worker retries.
            .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() })
            .with_http_connector(client.clone())
            .build()
            .map_err(|error| Invalid::new("", format!("could not build the S3 client: {error}")))?;
        let folder = format!("{prefix}/{folder}");
        Ok(Self { store, folder, client, identity, credentials: context.credentials.clone() })
    }

    fn failure(&self, error: &object_store::Error) -> Failure {
        let mut causes = std::iter::successors(Some(error as &dyn Error), |&cause| cause.source());
        let transport = causes.find_map(|cause| cause.downcast_ref::<HttpError>());
        let text = self
            .credentials
            .redact(&transport.map_or_else(|| error.to_string(), |error| chain(error)));
        // The library's message starts with the object's path and URL, which would crowd out the cause.
        let code = text.split_once("<Code>").and_then(|(_, rest)| rest.split_once("</Code>"));
        let status = text.split_once("status code: ").map(|(_, status)| status);
        let cause = code.map(|(code, _)| code).or(status).unwrap_or(&text);
        let remedy = REMEDIES.iter().find(|(part, _)| cause.contains(part));
        let remedy = remedy.map(|(_, remedy)| format!("; {remedy}")).unwrap_or_default();
        // A bucket's policy may deny one collection's folder.
        let is_ambiguous = match transport {
            Some(error) => error.kind() != HttpErrorKind::Connect,
            None => remedy.is_empty() || cause == "AccessDenied",
        };
        Failure::down(format!("could not upload an object: {cause}{remedy}"))
            .ambiguous(is_ambiguous)
    }
}

impl Store for Bucket {
    async fn put(&self, path: String, content: Vec<u8>) -> Result<(), Failure> {
        self.client.permitted()?;
        self.identity.credentials().await?;
        let path = Path::parse(format!("{}/{path}", self.folder));
        let path =
            path.map_err(|error| Failure::down(format!("could not name an object: {error}")))?;
        self.store.put(&path, content.into()).await.map(drop).map_err(|error| self.failure(&error))
    }
}

impl HttpConnector for HttpClient {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<object_store::client::HttpClient> {
        Ok(object_store::client::HttpClient::new(self.client.clone()))
    }
}

#[async_trait::async_trait]
impl CredentialProvider for aws::Identity {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let failed =
            |failure| object_store::Error::Generic { store: "S3", source: Box::new(failure) };
        let credentials = self.credentials().await.map_err(failed)?;
        Ok(Arc::new(AwsCredential {
            key_id: credentials.access_key_id().to_owned(),
            secret_key: credentials.secret_access_key().to_owned(),
            token: credentials.session_token().map(str::to_owned),
        }))
    }
}
