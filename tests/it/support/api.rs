//! An HTTP API client that distinguishes three outcomes: succeeded, failed and unknown.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use reqwest::Method;
use serde_json::Value;

use super::cluster::ADMIN_TOKEN;

/// A client for one or more nodes.
#[derive(Clone)]
pub struct Api {
    client: reqwest::Client,
    urls: Vec<String>,
    next: std::sync::Arc<AtomicUsize>,
}

/// A complete HTTP response from a gateway node.
#[derive(Debug, Clone)]
pub struct ApiResponse {
    /// The response's HTTP status code.
    pub status: u16,
    /// All headers of the response.
    pub headers: reqwest::header::HeaderMap,
    /// The whole body, not yet parsed.
    pub body: String,
}

impl ApiResponse {
    /// Returns the body as JSON, or `null` if it isn't JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or(Value::Null)
    }

    /// Returns a header's value.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }
}

/// The outcome of a write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteOutcome {
    /// The gateway acknowledged the write.
    Done,
    /// The write certainly had no effect.
    Rejected(String),
    /// The write may have been applied.
    Unknown(String),
}

/// How long a read may wait for a leader.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

impl Api {
    /// Creates a client for these nodes.
    pub fn new(urls: Vec<String>) -> Self {
        Self::with_timeout(urls, Duration::from_secs(40))
    }

    /// Creates a client for these nodes with a request timeout.
    pub fn with_timeout(urls: Vec<String>, timeout: Duration) -> Self {
        Self::build(urls, timeout, None)
    }

    /// Creates a client for these nodes that uses this loopback source address.
    pub fn from_address(urls: Vec<String>, source: IpAddr) -> Self {
        Self::build(urls, Duration::from_secs(40), Some(source))
    }

    fn build(urls: Vec<String>, timeout: Duration, source: Option<IpAddr>) -> Self {
        let client = reqwest::Client::builder()
            .connect_timeout(Duration::from_secs(2))
            .timeout(timeout)
            .local_address(source)
            .no_proxy()
            // Loading the system's CAs would take longer than most requests.
            .tls_certs_only([])
            .build()
            .expect("a client");
        Self { client, urls, next: std::sync::Arc::default() }
    }

    /// Sends one request to one node, as admin.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        headers: &[(&str, &str)],
    ) -> Result<ApiResponse, String> {
        let url = &self.urls[self.next.fetch_add(1, Ordering::Relaxed) % self.urls.len()];
        let mut request = self.client.request(method, format!("{url}{path}"));
        if !headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("authorization")) {
            request = request.bearer_auth(ADMIN_TOKEN);
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        let response = request.send().await.map_err(|error| format!("{error:?}"))?;
        let status = response.status().as_u16();
        let headers = response.headers().clone();
        let body = response.text().await.map_err(|error| format!("{error:?}"))?;
        Ok(ApiResponse { status, headers, body })
    }

    /// Sends a GET and returns the response, whatever its status.
    pub async fn get(&self, path: &str) -> Result<ApiResponse, String> {
        self.send(Method::GET, path, None, &[]).await
    }

    /// Sends a GET to each node in turn until one returns 200, and returns the JSON body.
    pub async fn get_json(&self, path: &str) -> Result<Value, String> {
        let mut last = String::new();
        for _ in 0..self.urls.len() {
            match self.get(path).await {
                Ok(response) if response.status == 200 => return Ok(response.json()),
                Ok(response) => last = format!("{} {}", response.status, response.body),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Retries a GET until it returns 200, because reads fail during an election. Returns the JSON body.
    pub async fn read(&self, path: &str) -> Value {
        super::wait_for(&format!("GET {path}"), READ_TIMEOUT, || self.get_json(path)).await
    }

    /// Returns the details of one node's own alarms, by their code.
    pub async fn alarms(&self) -> Result<BTreeMap<String, String>, String> {
        let health = self.get("/health").await?.json();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let alarms = health["alarms"].as_array().into_iter().flatten();
        Ok(alarms.map(|alarm| (text(&alarm["code"]), text(&alarm["detail"]))).collect())
    }

    /// Retries a POST with the same idempotency key for up to a minute, until it returns 200 or 201.
    pub async fn create(&self, path: &str, body: &Value) -> Value {
        let mut key = [0; 16];
        getrandom::fill(&mut key).expect("random bytes");
        let key = hex::encode(key);
        super::wait_for(&format!("POST {path}"), Duration::from_secs(60), || async {
            let response =
                self.send(Method::POST, path, Some(body), &[("idempotency-key", &key)]).await?;
            match response.status {
                200 | 201 => Ok(response.json()),
                status => Err(format!("{status} {}", response.body)),
            }
        })
        .await
    }

    /// Retries a PATCH until it is acknowledged. The change must be idempotent.
    pub async fn patch(&self, path: &str, body: &Value) {
        super::wait_for(&format!("PATCH {path}"), READ_TIMEOUT, || async {
            match self.patch_once(path, body).await {
                WriteOutcome::Done => Ok(()),
                other => Err(other),
            }
        })
        .await;
    }

    /// Sends a PATCH once, without retrying, and returns the outcome.
    pub async fn patch_once(&self, path: &str, body: &Value) -> WriteOutcome {
        match self.send(Method::PATCH, path, Some(body), &[]).await {
            Ok(response) if response.status == 200 => WriteOutcome::Done,
            Ok(response) if response.status == 504 || response.status == 500 => {
                WriteOutcome::Unknown(response.body)
            }
            Ok(response) => {
                WriteOutcome::Rejected(format!("{} {}", response.status, response.body))
            }
            Err(error) => WriteOutcome::Unknown(error),
        }
    }

    /// Removes a member, retrying while the cluster rejects the request or doesn't respond.
    pub async fn remove_member(&self, node_id: &str) {
        let path = format!("/cluster/members/{node_id}");
        super::wait_for(&format!("DELETE {path}"), Duration::from_secs(60), || async {
            let response = self.send(Method::DELETE, &path, None, &[]).await?;
            // If a response was lost, the retry finds the member already removed.
            let is_gone =
                matches!(response.json()["code"].as_str(), Some("node_removed" | "not_a_member"));
            if response.status == 200 || is_gone { Ok(()) } else { Err(response.body) }
        })
        .await;
    }

    /// Returns all of an organization's journaled events, in sequence order.
    pub async fn journal(&self, org: &str) -> Vec<Value> {
        let mut events = Vec::new();
        loop {
            let after = events.last().map_or(0, |event: &Value| {
                event["sequence"].as_u64().expect("every event has a sequence")
            });
            let page = super::wait_for("a page of the journal", Duration::from_secs(30), || {
                let path = format!("/orgs/{org}/journal?after={after}&limit=1000");
                async move { self.get_json(&path).await }
            })
            .await;
            let page = page.as_array().expect("a list of events").clone();
            if page.is_empty() {
                return events;
            }
            events.extend(page);
        }
    }
}

/// Whether an audit entry records a read. A test that compares responses creates such entries itself.
pub fn records_a_read(entry: &Value) -> bool {
    ["export_credentials", "read_document", "read_journal"]
        .iter()
        .any(|read| entry["action"] == *read)
}
