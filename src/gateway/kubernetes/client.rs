//! Reads and changes individual objects in this pod's namespace, using the pod's service account.

use std::path::{Path, PathBuf};
use std::time::Duration;

use peat_gateway_host::causes::chain;
use peat_gateway_host::pem;
use peat_gateway_net::trust;
use reqwest::{RequestBuilder, Response, StatusCode, header, redirect};
use serde_json::Value;
use zeroize::Zeroizing;

/// Timeout for one request. After a timeout, the calling task fails and is retried.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A resource type, as it appears in API paths.
#[derive(Clone, Copy)]
pub(super) struct Kind {
    group: &'static str,
    plural: &'static str,
}

pub(super) const STATEFUL_SET: Kind = Kind { group: "apis/apps/v1", plural: "statefulsets" };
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
    pub(super) fn new(url: &str, account: &Path) -> Result<Self, String> {
        let file = account.join("namespace");
        let namespace = std::fs::read_to_string(&file).map_err(|error| unreadable(&file, error))?;
        let file = account.join("ca.crt");
        let bundle = pem::read_file(&file).map_err(|error| error.to_string())?;
        let authorities = pem::parse_certificates(&bundle).map_err(|why| unreadable(&file, why))?;
        let http = reqwest::Client::builder()
            .tls_backend_preconfigured(trust::settings(Some(authorities)))
            // An egress proxy can't reach the API server.
            .no_proxy()
            .redirect(redirect::Policy::none())
            .timeout(REQUEST_TIMEOUT)
            .build()
            .map_err(|error| chain(&error))?;
        Ok(Self {
            http,
            url: url.trim_end_matches('/').to_owned(),
            namespace: namespace.trim().to_owned(),
            token_file: account.join("token"),
        })
    }

    /// Returns an object, or `None` if it doesn't exist.
    pub(super) async fn find(&self, kind: Kind, name: &str) -> Result<Option<Value>, String> {
        let response = self.send(self.http.get(self.url_of(kind, name))).await;
        response.map_err(|why| format!("could not get {}/{name}: {why}", kind.plural))
    }

    /// Returns an object that must exist.
    pub(super) async fn get(&self, kind: Kind, name: &str) -> Result<Value, String> {
        let missing = || format!("the namespace {} has no {}/{name}", self.namespace, kind.plural);
        self.find(kind, name).await?.ok_or_else(missing)
    }

    /// Creates an object. Fails if one with this name already exists.
    pub(super) async fn create(&self, kind: Kind, name: &str, object: Value) -> Result<(), String> {
        let collection = self.url_of(kind, "");
        let request = self.http.post(collection.trim_end_matches('/')).json(&object);
        let missing = || format!("the namespace {} doesn't exist", self.namespace);
        let response = self.send(request).await.and_then(|created| created.ok_or_else(missing));
        response.map(drop).map_err(|why| format!("could not create {}/{name}: {why}", kind.plural))
    }

    /// Applies a JSON merge patch (RFC 7386). A missing object is not an error.
    pub(super) async fn patch(&self, kind: Kind, name: &str, patch: Value) -> Result<(), String> {
        let request = self.http.patch(self.url_of(kind, name));
        let request = request.header(header::CONTENT_TYPE, "application/merge-patch+json");
        let response = self.send(request.body(patch.to_string())).await;
        response.map(drop).map_err(|why| format!("could not patch {}/{name}: {why}", kind.plural))
    }

    /// Like [`Client::patch`], for a patch with a `resourceVersion`. Returns `false` if the object has changed.
    pub(super) async fn patch_if_unchanged(
        &self,
        kind: Kind,
        name: &str,
        patch: Value,
    ) -> Result<bool, String> {
        let request = self.http.patch(self.url_of(kind, name));
        let request = request.header(header::CONTENT_TYPE, "application/merge-patch+json");
        let response = self.send_conditional(request.body(patch.to_string())).await;
        response.map_err(|why| format!("could not patch {}/{name}: {why}", kind.plural))
    }

    /// Applies a strategic merge patch to an object's status. A failed precondition is not an error.
    pub(super) async fn patch_status(
        &self,
        kind: Kind,
        name: &str,
        patch: Value,
    ) -> Result<(), String> {
        let request = self.http.patch(format!("{}/status", self.url_of(kind, name)));
        let request =
            request.header(header::CONTENT_TYPE, "application/strategic-merge-patch+json");
        let response = self.send_conditional(request.body(patch.to_string())).await;
        response
            .map(drop)
            .map_err(|why| format!("could not patch {}/{name}/status: {why}", kind.plural))
    }

    /// Deletes an object, unless it has been replaced by one with another UID.
    pub(super) async fn delete(&self, kind: Kind, name: &str, uid: &Value) -> Result<(), String> {
        let options = serde_json::json!({ "preconditions": { "uid": uid } });
        let response =
            self.send_conditional(self.http.delete(self.url_of(kind, name)).json(&options)).await;
        response.map(drop).map_err(|why| format!("could not delete {}/{name}: {why}", kind.plural))
    }

    fn url_of(&self, Kind { group, plural }: Kind, name: &str) -> String {
        format!("{}/{group}/namespaces/{}/{plural}/{name}", self.url, self.namespace)
    }

    async fn send(&self, request: RequestBuilder) -> Result<Option<Value>, String> {
        Self::read(self.execute(request).await?).await
    }

    /// Returns whether the object existed and met the request's precondition.
    async fn send_conditional(&self, request: RequestBuilder) -> Result<bool, String> {
        let response = self.execute(request).await?;
        Ok(response.status() != StatusCode::CONFLICT && Self::read(response).await?.is_some())
    }

    async fn execute(&self, request: RequestBuilder) -> Result<Response, String> {
        // The kubelet rotates the token before it expires, so read the file for each request.
        let token = tokio::fs::read_to_string(&self.token_file).await.map(Zeroizing::new);
        let token = token.map_err(|error| unreadable(&self.token_file, error))?;
        let request = request.bearer_auth(token.trim()).header(header::USER_AGENT, "peat-gateway");
        request.send().await.map_err(|error| chain(&error))
    }

    async fn read(response: Response) -> Result<Option<Value>, String> {
        let status = response.status();
        let body = response.json::<Value>().await;
        match status {
            StatusCode::OK | StatusCode::CREATED => body.map(Some).map_err(|error| chain(&error)),
            StatusCode::NOT_FOUND => Ok(None),
            _ => {
                let body = body.unwrap_or_default();
                let message = body["message"].as_str().unwrap_or("no reason given");
                Err(format!("the Kubernetes API returned {status}: {message}"))
            }
        }
    }
}

fn unreadable(file: &Path, why: impl std::fmt::Display) -> String {
    format!("could not read {}: {why}; mount the pod's service account there", file.display())
}
