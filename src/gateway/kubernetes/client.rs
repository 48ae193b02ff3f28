//! Reads and changes individual objects in this pod's namespace, using the pod's service account.

use std::path::{Path, PathBuf};
use std::time::Duration;

use peat_gateway_host::pem;
use peat_gateway_net::trust;
use reqwest::{RequestBuilder, Response, StatusCode, header, redirect};
use serde_json::Value;
use zeroize::Zeroizing;

use super::error::{ClientError, RequestError};

/// Timeout for one request. After a timeout, the calling task fails and is retried.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The API server also records this as the manager of the fields that a request changes.
pub(super) const USER_AGENT: &str = "peat-gateway";

/// A resource type, as it appears in API paths.
#[derive(Clone, Copy)]
pub(super) struct Kind {
    group: &'static str,
    plural: &'static str,
}

impl Kind {
    /// Returns how errors refer to an object of this type.
    fn object(self, name: &str) -> String {
        format!("{}/{name}", self.plural)
    }

    fn failed(self, verb: &'static str, name: &str, source: ClientError) -> RequestError {
        RequestError::Failed { verb, object: self.object(name), source }
    }
}

pub(super) const STATEFUL_SET: Kind = Kind { group: "apis/apps/v1", plural: "statefulsets" };
pub(super) const JOB: Kind = Kind { group: "apis/batch/v1", plural: "jobs" };
pub(super) const POD: Kind = Kind { group: "api/v1", plural: "pods" };
pub(super) const CONFIG_MAP: Kind = Kind { group: "api/v1", plural: "configmaps" };
pub(super) const SECRET: Kind = Kind { group: "api/v1", plural: "secrets" };
pub(super) const CLAIM: Kind = Kind { group: "api/v1", plural: "persistentvolumeclaims" };

/// A client for the API server.
pub(super) struct Client {
    http: reqwest::Client,
    url: String,
    namespace: String,
    token_file: PathBuf,
}

impl Client {
    /// Builds a client from the files `namespace`, `ca.crt` and `token` in `account`.
    pub(super) fn new(url: &str, account: &Path) -> Result<Self, ClientError> {
        let file = account.join("namespace");
        let namespace = std::fs::read_to_string(&file)
            .map_err(|error| ClientError::account_file(&file, error))?;
        let file = account.join("ca.crt");
        let bundle = pem::read_file(&file)?;
        let authorities = pem::parse_certificates(&bundle)
            .map_err(|error| ClientError::account_file(&file, error))?;
        let http = reqwest::Client::builder()
            .tls_backend_preconfigured(trust::settings(Some(authorities)))
            // An egress proxy can't reach the API server.
            .no_proxy()
            .redirect(redirect::Policy::none())
            .timeout(REQUEST_TIMEOUT)
            .build()?;
        Ok(Self {
            http,
            url: url.trim_end_matches('/').to_owned(),
            namespace: namespace.trim().to_owned(),
            token_file: account.join("token"),
        })
    }

    /// Returns an object, or `None` if it doesn't exist.
    pub(super) async fn find(&self, kind: Kind, name: &str) -> Result<Option<Value>, RequestError> {
        let response = self.send(self.http.get(self.url_of(kind, name))).await;
        response.map_err(|error| kind.failed("get", name, error))
    }

    /// Returns an object that must exist.
    pub(super) async fn get(&self, kind: Kind, name: &str) -> Result<Value, RequestError> {
        let missing = || RequestError::NotFound {
            namespace: self.namespace.clone(),
            object: kind.object(name),
        };
        self.find(kind, name).await?.ok_or_else(missing)
    }

    /// Creates an object. Fails if one with this name already exists.
    pub(super) async fn create(
        &self,
        kind: Kind,
        name: &str,
        object: Value,
    ) -> Result<(), RequestError> {
        let collection = self.url_of(kind, "");
        let request = self.http.post(collection.trim_end_matches('/')).json(&object);
        let missing = || ClientError::NoNamespace { namespace: self.namespace.clone() };
        let response = self.send(request).await.and_then(|created| created.ok_or_else(missing));
        response.map(drop).map_err(|error| kind.failed("create", name, error))
    }

    /// Applies a JSON merge patch (RFC 7386). A missing object is not an error.
    pub(super) async fn patch(
        &self,
        kind: Kind,
        name: &str,
        patch: Value,
    ) -> Result<(), RequestError> {
        let request = self.http.patch(self.url_of(kind, name));
        let request = request.header(header::CONTENT_TYPE, "application/merge-patch+json");
        let response = self.send(request.body(patch.to_string())).await;
        response.map(drop).map_err(|error| kind.failed("patch", name, error))
    }

    /// Like [`Client::patch`], for a patch with a `resourceVersion`. Returns `false` if the object has changed.
    pub(super) async fn patch_if_unchanged(
        &self,
        kind: Kind,
        name: &str,
        patch: Value,
    ) -> Result<bool, RequestError> {
        let request = self.http.patch(self.url_of(kind, name));
        let request = request.header(header::CONTENT_TYPE, "application/merge-patch+json");
        let response = self.send_conditional(request.body(patch.to_string())).await;
        response.map_err(|error| kind.failed("patch", name, error))
    }

    /// Applies a strategic merge patch to an object's status. A failed precondition is not an error.
    pub(super) async fn patch_status(
        &self,
        kind: Kind,
        name: &str,
        patch: Value,
    ) -> Result<(), RequestError> {
        let status = format!("{name}/status");
        let request = self.http.patch(self.url_of(kind, &status));
        let request =
            request.header(header::CONTENT_TYPE, "application/strategic-merge-patch+json");
        let response = self.send_conditional(request.body(patch.to_string())).await;
        response.map(drop).map_err(|error| kind.failed("patch", &status, error))
    }

    /// Deletes an object, unless it has been replaced by one with another UID.
    pub(super) async fn delete(
        &self,
        kind: Kind,
        name: &str,
        uid: &Value,
    ) -> Result<(), RequestError> {
        let options = serde_json::json!({ "preconditions": { "uid": uid } });
        let response =
            self.send_conditional(self.http.delete(self.url_of(kind, name)).json(&options)).await;
        response.map(drop).map_err(|error| kind.failed("delete", name, error))
    }

    fn url_of(&self, Kind { group, plural }: Kind, name: &str) -> String {
        format!("{}/{group}/namespaces/{}/{plural}/{name}", self.url, self.namespace)
    }

    async fn send(&self, request: RequestBuilder) -> Result<Option<Value>, ClientError> {
        Self::read(self.execute(request).await?).await
    }

    /// Returns whether the object existed and met the request's precondition.
    async fn send_conditional(&self, request: RequestBuilder) -> Result<bool, ClientError> {
        let response = self.execute(request).await?;
        match Self::read(response).await {
            Ok(object) => Ok(object.is_some()),
            Err(ClientError::Status { status: StatusCode::CONFLICT, .. }) => Ok(false),
            // A patch with the UID of a replaced object is an attempt to change an immutable field.
            Err(ClientError::Status { status: StatusCode::UNPROCESSABLE_ENTITY, message })
                if message.contains("metadata.uid") =>
            {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    async fn execute(&self, request: RequestBuilder) -> Result<Response, ClientError> {
        // The kubelet rotates the token before it expires, so read the file for each request.
        let token = tokio::fs::read_to_string(&self.token_file).await.map(Zeroizing::new);
        let token = token.map_err(|error| ClientError::account_file(&self.token_file, error))?;
        let request = request.bearer_auth(token.trim()).header(header::USER_AGENT, USER_AGENT);
        Ok(request.send().await?)
    }

    async fn read(response: Response) -> Result<Option<Value>, ClientError> {
        let status = response.status();
        let body = response.json::<Value>().await;
        match status {
            StatusCode::OK | StatusCode::CREATED => Ok(Some(body?)),
            StatusCode::NOT_FOUND => Ok(None),
            _ => {
                let body = body.unwrap_or_default();
                let message = body["message"].as_str().unwrap_or("no reason given");
                Err(ClientError::Status { status, message: message.to_owned() })
            }
        }
    }
}
