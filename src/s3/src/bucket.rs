//! Requests to one bucket.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStoreExt as _, PutPayload, RetryConfig};
use peat_gateway_keys::AwsIdentity;

use crate::error::{Cause, Error};
use crate::transport::Transport;

/// Where a bucket is, and how to write to it.
#[derive(Clone, Debug, Default)]
pub struct Settings<'s> {
    /// The bucket's name.
    pub name: &'s str,
    /// The bucket's region.
    pub region: &'s str,
    /// The server's URL; `None` for Amazon S3 in path style.
    pub endpoint: Option<&'s str>,
    /// Whether `endpoint` includes the bucket's name.
    pub is_virtual_hosted: bool,
    /// The value of `x-amz-server-side-encryption`. A KMS key implies `aws:kms`.
    pub encryption: Option<&'s str>,
    /// The KMS key for server-side encryption.
    pub kms_key_id: Option<&'s str>,
    /// How often the library repeats a request that may succeed later.
    pub retries: usize,
}

/// A client for one bucket.
#[derive(Debug)]
pub struct Bucket {
    plain: AmazonS3,
    with_checksums: AmazonS3,
    /// Object Lock requires checksums, while some compatible servers reject them. So they are sent to Amazon S3, and to
    /// any other server once it has demanded one.
    needs_checksums: AtomicBool,
    transport: Transport,
}

impl Bucket {
    /// Builds the client without connecting.
    ///
    /// # Errors
    /// The library rejects a setting.
    pub fn new(
        settings: &Settings<'_>,
        http: reqwest::Client,
        identity: Arc<AwsIdentity>,
    ) -> object_store::Result<Self> {
        let transport = Transport::new(http, identity);
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(settings.name)
            .with_region(settings.region)
            .with_virtual_hosted_style_request(settings.is_virtual_hosted)
            .with_allow_http(true)
            // Every server deletes single objects, and only a few are ever deleted at a time.
            .with_disable_bulk_delete(true)
            .with_retry(RetryConfig { max_retries: settings.retries, ..RetryConfig::default() })
            .with_credentials(Arc::new(transport.clone()))
            .with_http_connector(transport.clone());
        let endpoint = settings.endpoint.map(|url| url.trim_end_matches('/'));
        let encryption = settings.encryption.or_else(|| settings.kms_key_id.map(|_| "aws:kms"));
        for (key, value) in [
            ("aws_endpoint", endpoint),
            ("aws_server_side_encryption", encryption),
            ("aws_sse_kms_key_id", settings.kms_key_id),
        ] {
            if let Some(value) = value {
                builder = builder.with_config(key.parse()?, value);
            }
        }
        Ok(Self {
            plain: builder.clone().build()?,
            with_checksums: builder.with_checksum_algorithm(Checksum::SHA256).build()?,
            needs_checksums: endpoint.is_none_or(|url| url.ends_with(".amazonaws.com")).into(),
            transport,
        })
    }

    /// Returns the library's client, for reads and deletions. Pass its results to [`Bucket::checked`].
    pub fn store(&self) -> &AmazonS3 {
        if self.needs_checksums.load(Ordering::Relaxed) {
            &self.with_checksums
        } else {
            &self.plain
        }
    }

    /// Explains a request's error, and prepares the next request for it.
    ///
    /// # Errors
    /// The request has failed.
    pub async fn checked<T>(&self, result: object_store::Result<T>) -> Result<T, Error> {
        let error = match result {
            Ok(value) => return Ok(value),
            Err(error) => {
                let mut latest = self.transport.latest();
                let secrets = latest.credential.iter().flat_map(|credential| {
                    [
                        credential.secret_key.as_str(),
                        credential.token.as_deref().unwrap_or_default(),
                    ]
                });
                let error = Error::new(&error, &Vec::from_iter(secrets));
                Error { retry_after: latest.retry_after.take(), ..error }
            }
        };
        if error.cause == Cause::NoChecksum {
            self.needs_checksums.store(true, Ordering::Relaxed);
        }
        if error.cause == Cause::Expired || matches!(error.status, Some(401 | 403)) {
            self.transport.identity.reject_credentials().await;
        }
        Err(error)
    }

    /// Stores an object with one request.
    ///
    /// # Errors
    /// The object may not have been stored.
    pub async fn put(&self, path: &Path, content: Vec<u8>) -> Result<(), Error> {
        let content = PutPayload::from(content);
        match self.checked(self.store().put(path, content.clone()).await).await {
            Err(error) if error.cause == Cause::NoChecksum => {
                self.checked(self.store().put(path, content).await).await.map(drop)
            }
            result => result.map(drop),
        }
    }

    /// Starts to store an object in parts.
    ///
    /// # Errors
    /// The request has failed.
    pub async fn upload(&self, path: Path) -> Result<Upload<'_>, Error> {
        let parts = self.checked(self.store().put_multipart(&path).await).await?;
        Ok(Upload { bucket: self, path, parts, is_empty: true })
    }
}

/// An object that is being stored in parts. It appears only once it is complete.
#[derive(Debug)]
pub struct Upload<'b> {
    bucket: &'b Bucket,
    path: Path,
    parts: Box<dyn MultipartUpload>,
    is_empty: bool,
}

impl Upload<'_> {
    /// Sends the next part.
    ///
    /// # Errors
    /// The request has failed, and the upload must be aborted.
    pub async fn put_part(&mut self, part: Vec<u8>) -> Result<(), Error> {
        let bucket = self.bucket;
        let part = PutPayload::from(part);
        let is_first = std::mem::take(&mut self.is_empty);
        match bucket.checked(self.parts.put_part(part.clone()).await).await {
            // The checksums' algorithm has to be announced when an upload starts.
            Err(error) if error.cause == Cause::NoChecksum && is_first => {
                self.abort().await;
                self.parts = bucket.upload(self.path.clone()).await?.parts;
                bucket.checked(self.parts.put_part(part).await).await
            }
            result => result,
        }
    }

    /// Makes the object appear.
    ///
    /// # Errors
    /// The request has failed.
    pub async fn complete(&mut self) -> Result<(), Error> {
        self.bucket.checked(self.parts.complete().await).await.map(drop)
    }

    /// Deletes the parts, which are billed until then. If that fails, the bucket's lifecycle rule deletes them.
    pub async fn abort(&mut self) {
        drop(self.parts.abort().await);
    }
}
