//! A webhook receiver that verifies signatures with an independent implementation.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use peat_gateway_host::pem;
use rustls::server::WebPkiClientVerifier;
use serde_json::Value;
use standardwebhooks::Webhook;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::certificates::TestCa;

/// Longer than a sink takes between the attempts of one series.
const IDLE_TIME: Duration = Duration::from_secs(2);

/// A receiver on a free loopback port.
pub struct Receiver {
    /// The URL that sinks deliver to.
    pub url: String,
    state: Arc<ReceiverState>,
    server: tokio::task::JoinHandle<()>,
}

#[derive(Default)]
struct ReceiverState {
    /// Requests wait while this is locked for writing.
    paused: tokio::sync::RwLock<()>,
    secret: Mutex<Option<String>>,
    accepted: Mutex<Vec<(HeaderMap, Bytes)>>,
    rejected: Mutex<Vec<String>>,
    /// Bodies that contain this string are rejected.
    reject_pattern: Mutex<Option<String>>,
    /// If set, every request gets this status.
    failure: Mutex<Option<StatusCode>>,
    failed_at: Mutex<Option<Instant>>,
    /// The number of deliveries after which responses are withheld. `None` responds to all.
    held: watch::Sender<Option<usize>>,
    waiting: AtomicUsize,
}

impl Receiver {
    /// Starts the receiver. Requests fail until [`Receiver::trust`] sets the secret.
    pub async fn start() -> Self {
        Self::start_at("127.0.0.1").await
    }

    /// Starts the receiver on a non-loopback address.
    pub async fn start_at(host: &str) -> Self {
        let listener = TcpListener::bind((host, 0)).await.expect("a free port");
        let url = format!("http://{}/events", listener.local_addr().expect("its address"));
        let state = Arc::new(ReceiverState::default());
        let app = Router::new().route("/events", post(receive)).with_state(state.clone());
        let server = tokio::spawn(async move {
            axum::serve(listener, app).await.expect("the receiver serves");
        });
        Self { url, state, server }
    }

    /// Trusts the secret that `create` returns. A request that arrives before that waits instead of failing.
    pub async fn trust_generated(&self, create: impl FnOnce() -> String) {
        let _paused = self.state.paused.write().await;
        self.trust(&create());
    }

    /// Sets the secret used to verify signatures.
    pub fn trust(&self, secret: &str) {
        *self.state.secret.lock().expect("no panic under the lock") = Some(secret.to_owned());
    }

    /// Rejects events whose body contains `part`. `None` stops rejecting.
    pub fn reject(&self, part: Option<&str>) {
        *self.state.reject_pattern.lock().expect("no panic under the lock") =
            part.map(str::to_owned);
    }

    /// Responds to every request with `status`. `None` restores normal operation.
    pub fn fail(&self, status: Option<StatusCode>) {
        *self.state.failure.lock().expect("no panic under the lock") = status;
    }

    /// Ends a failure between two series of retries.
    pub async fn recover_when_idle(&self) {
        super::wait_for("a pause between retries", Duration::from_secs(120), || async {
            let failed_at = *self.state.failed_at.lock().expect("no panic under the lock");
            failed_at.filter(|at| at.elapsed() < IDLE_TIME).map_or(Ok(()), Err)
        })
        .await;
        self.fail(None);
    }

    /// Returns the events that arrived, with batches unpacked.
    pub fn events(&self) -> Vec<Value> {
        let events =
            |(_, body): (String, Vec<u8>)| match serde_json::from_slice(&body).expect("JSON") {
                Value::Array(batch) => batch,
                event => vec![event],
            };
        self.accepted().into_iter().flat_map(events).collect()
    }

    /// Withholds the responses to all deliveries after the first `count`. They still count as received.
    pub fn hold_after(&self, count: usize) {
        self.state.held.send_replace(Some(count));
    }

    /// Sends all withheld responses.
    pub fn release(&self) {
        self.state.held.send_replace(None);
    }

    /// Returns the number of deliveries that are waiting for a response.
    pub fn waiting(&self) -> usize {
        self.state.waiting.load(Ordering::SeqCst)
    }

    /// Returns the webhook ID and body of each delivery with a valid signature, in order of arrival.
    pub fn accepted(&self) -> Vec<(String, Vec<u8>)> {
        let accepted = self.state.accepted.lock().expect("no panic under the lock");
        let id = |headers: &HeaderMap| lossy(headers["webhook-id"].as_bytes());
        accepted.iter().map(|(headers, body)| (id(headers), body.to_vec())).collect()
    }

    /// Returns the headers and body of each delivery with a valid signature, in order of arrival.
    pub fn requests(&self) -> Vec<(BTreeMap<String, String>, String)> {
        let accepted = self.state.accepted.lock().expect("no panic under the lock");
        let by_name = |headers: &HeaderMap| {
            headers
                .iter()
                .map(|(name, value)| (name.to_string(), lossy(value.as_bytes())))
                .collect()
        };
        accepted.iter().map(|(headers, body)| (by_name(headers), lossy(body))).collect()
    }

    /// Returns the signature verification errors.
    pub fn rejected(&self) -> Vec<String> {
        self.state.rejected.lock().expect("no panic under the lock").clone()
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.server.abort();
    }
}

/// Puts a mutual TLS proxy in front of a receiver's URL, and returns its URL.
pub async fn behind_tls(receiver: &str, authority: &TestCa) -> String {
    let own = authority.sign(2100);
    let mut roots = rustls::RootCertStore::empty();
    roots
        .add_parsable_certificates(pem::parse_certificates(authority.pem.as_bytes()).expect("PEM"));
    let chain = pem::parse_certificates(own.cert.as_bytes()).expect("PEM");
    let key = pem::parse_private_key(own.key.as_bytes()).expect("PEM");
    let clients = WebPkiClientVerifier::builder_with_provider(
        roots.into(),
        peat_gateway_crypto::tls::provider(),
    )
    .build()
    .expect("a verifier");
    let tls = rustls::ServerConfig::builder_with_provider(peat_gateway_crypto::tls::provider())
        .with_safe_default_protocol_versions()
        .expect("the defaults")
        .with_client_cert_verifier(clients)
        .with_single_cert(chain, key);
    let acceptor =
        tokio_rustls::TlsAcceptor::from(Arc::new(tls.expect("a certificate with its key")));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("https://{}/events", listener.local_addr().expect("its address"));
    let behind = receiver.split('/').nth(2).expect("a host").to_owned();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let client = acceptor.accept(client);
            let server = TcpStream::connect(behind.clone());
            tokio::spawn(async move {
                tokio::io::copy_bidirectional(&mut client.await?, &mut server.await?).await
            });
        }
    });
    url
}

fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

async fn receive(
    State(seen): State<Arc<ReceiverState>>,
    headers: HeaderMap,
    body: Bytes,
) -> StatusCode {
    drop(seen.paused.read().await);
    if let Some(status) = *seen.failure.lock().expect("no panic under the lock") {
        *seen.failed_at.lock().expect("no panic under the lock") = Some(Instant::now());
        return status;
    }
    let Some(secret) = seen.secret.lock().expect("no panic under the lock").clone() else {
        return StatusCode::SERVICE_UNAVAILABLE;
    };
    let verdict = Webhook::new(&secret)
        .map_err(|error| error.to_string())
        .and_then(|webhook| webhook.verify(&body, &headers).map_err(|error| error.to_string()));
    let pattern = seen.reject_pattern.lock().expect("no panic under the lock").clone();
    let text = String::from_utf8_lossy(&body);
    match verdict {
        Ok(()) if pattern.is_some_and(|part| text.contains(&part)) => {
            StatusCode::UNPROCESSABLE_ENTITY
        }
        Ok(()) => {
            let number = {
                let mut accepted = seen.accepted.lock().expect("no panic under the lock");
                accepted.push((headers, body.clone()));
                accepted.len()
            };
            seen.waiting.fetch_add(1, Ordering::SeqCst);
            // The receiver lives until the test ends, so the sender is never dropped here.
            seen.held
                .subscribe()
                .wait_for(|held| held.is_none_or(|count| number <= count))
                .await
                .ok();
            seen.waiting.fetch_sub(1, Ordering::SeqCst);
            StatusCode::NO_CONTENT
        }
        Err(error) => {
            seen.rejected.lock().expect("no panic under the lock").push(error);
            StatusCode::UNAUTHORIZED
        }
    }
}
