//! Gives `object_store` the caller's HTTP client and identity, and keeps what its errors omit.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use object_store::aws::AwsCredential;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientOptions, CredentialProvider};
use peat_gateway_keys::AwsIdentity;
use reqwest::header::RETRY_AFTER;

use crate::error::NoCredentials;
use crate::listing;

/// Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Transport {
    http: reqwest::Client,
    pub(crate) identity: Arc<AwsIdentity>,
    latest: Arc<Mutex<Latest>>,
}

#[derive(Debug, Default)]
pub(crate) struct Latest {
    /// The credentials of the latest request, which an error may repeat.
    pub(crate) credential: Option<Arc<AwsCredential>>,
    /// The latest `Retry-After` header that no error has taken yet.
    pub(crate) retry_after: Option<String>,
}

impl Transport {
    pub(crate) fn new(http: reqwest::Client, identity: Arc<AwsIdentity>) -> Self {
        Self { http, identity, latest: Arc::default() }
    }

    pub(crate) fn latest(&self) -> MutexGuard<'_, Latest> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_listing = listing::is_listing(&request);
        let response = HttpService::call(&self.http, request).await?;
        if let Some(header) = response.headers().get(RETRY_AFTER) {
            self.latest().retry_after = header.to_str().ok().map(str::to_owned);
        }
        if is_listing && response.status().is_success() {
            return listing::filter(response).await;
        }
        Ok(response)
    }
}

#[async_trait::async_trait]
impl CredentialProvider for Transport {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let credentials = self.identity.credentials().await.map_err(|cause| {
            object_store::Error::Generic { store: "S3", source: Box::new(NoCredentials(cause)) }
        })?;
        let credential = Arc::new(AwsCredential {
            key_id: credentials.access_key_id().to_owned(),
            secret_key: credentials.secret_access_key().to_owned(),
            token: credentials.session_token().map(str::to_owned),
        });
        self.latest().credential = Some(Arc::clone(&credential));
        Ok(credential)
    }
}
