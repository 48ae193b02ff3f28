//! Stores the objects of the partitioned layout in an S3-compatible bucket.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use object_store::path::Path;
use peat_gateway_api_types::S3Target;
use peat_gateway_s3 as s3;
use peat_gateway_s3::Cause;
use serde_json::json;

use super::config::{self, DEFAULT_REGION};
use crate::sinks::file::partitions::Partitions;
use crate::sinks::file::partitions::Store;
use crate::sinks::outbound::HttpClient;
use crate::sinks::tls::Tls;
use crate::sinks::{
    Destination, Failure, FailureClass, Invalid, Open, OpenContext, RESPONSE_TIMEOUT, aws, file,
    retry_after, server_url,
};

/// An upload gets the usual time for a response, and one more second for each this many bytes.
const BYTES_PER_SECOND_MIN: usize = 256 << 10;
/// Maximum time for an upload of any size.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(300);

impl Open for S3Target {
    fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        let bucket = Bucket::new(self, &file::folder(&self.sink, context.org)?, context)?;
        Ok(Arc::new(Partitions::new(bucket, &self.sink, self.partition_by)))
    }
}

/// A folder in a bucket.
struct Bucket {
    bucket: s3::Bucket,
    folder: String,
    client: HttpClient,
    identity: aws::Identity,
}

impl Bucket {
    /// Builds the client without connecting. `folder` follows the prefix in the options.
    fn new(
        S3Target { bucket: s3, access, .. }: &S3Target,
        folder: &str,
        context: &OpenContext<'_>,
    ) -> Result<Self, Invalid> {
        let (name, prefix) = config::bucket(s3)?;
        // A stored sink must not fall back to an ordinary endpoint.
        config::fips_url(s3)?;
        let endpoint = config::endpoint(s3);
        let region = s3.region.as_deref().unwrap_or(DEFAULT_REGION);
        let url = server_url::parse(&endpoint, &["http", "https"])?;
        let tls = Tls::read(context.credentials)?;
        let tls = if url.scheme() == "https" { tls.or_aws_authorities()? } else { tls };
        let client = HttpClient::new(url, access.route, tls.rustls(), UPLOAD_TIMEOUT, context)?;
        let identity = aws::Identity::new(region, *access, context.credentials)?;
        let encryption = json!(s3.sse);
        let settings = s3::Settings {
            name,
            region,
            endpoint: Some(&endpoint),
            is_virtual_hosted: config::is_virtual_hosted(s3),
            encryption: encryption.as_str(),
            kms_key_id: s3.kms_key_id.as_deref(),
            // The worker retries.
            retries: 0,
        };
        let bucket = s3::Bucket::new(&settings, client.client.clone(), Arc::clone(&identity.0))
            .map_err(|error| Invalid::new("", format!("could not build the S3 client: {error}")))?;
        let folder = format!("{prefix}/{folder}");
        Ok(Self { bucket, folder, client, identity })
    }

    fn failure(&self, error: s3::Error) -> Failure {
        use FailureClass::{Down, Rejected};
        let (class, remedy) = match error.cause {
            Cause::NoBucket => (Down, "; create the bucket"),
            Cause::WrongRegion => (Down, "; set the sink's region to the bucket's"),
            Cause::UnknownKey => (Down, "; check the sink's user, which is the access key ID"),
            Cause::WrongSecret => {
                (Down, "; check the sink's password, which is the secret access key")
            }
            Cause::Expired => (Down, "; give the sink, or the nodes, new credentials"),
            // A bucket's policy may apply to one folder only.
            Cause::Denied => (
                Rejected,
                "; allow s3:PutObject on the prefix, and set s3.sse or s3.kms_key_id if a policy demands it",
            ),
            Cause::Encryption => (
                Rejected,
                "; set s3.sse or s3.kms_key_id as the bucket demands, and allow the use of that key",
            ),
            Cause::Unreachable
            | Cause::Busy
            | Cause::NoObject
            | Cause::NoChecksum
            | Cause::Other => (Down, ""),
        };
        let summary = error.summary;
        let failure = Failure {
            status: error.status,
            retry_after: error
                .retry_after
                .and_then(|text| retry_after::parse(&text, SystemTime::now())),
            is_ambiguous: error.cause == Cause::Other,
            is_rate_limit: error.cause == Cause::Busy,
            ..Failure::new(class, format!("could not upload an object: {summary}{remedy}"))
        };
        match error.message {
            Some(message) => failure.with_response(message),
            None => failure,
        }
    }
}

impl Store for Bucket {
    async fn put(&self, path: String, content: Vec<u8>) -> Result<(), Failure> {
        self.client.permitted().await?;
        self.identity.credentials().await?;
        let path = Path::parse(format!("{}/{path}", self.folder));
        let path =
            path.map_err(|error| Failure::down(format!("could not name an object: {error}")))?;
        let timeout =
            RESPONSE_TIMEOUT + Duration::from_secs((content.len() / BYTES_PER_SECOND_MIN) as u64);
        match tokio::time::timeout(timeout, self.bucket.put(&path, content)).await {
            Ok(result) => result.map_err(|error| self.failure(error)),
            Err(_) => {
                let reason = format!("could not upload an object within {} s", timeout.as_secs());
                Err(Failure::down(reason).ambiguous(true))
            }
        }
    }
}
