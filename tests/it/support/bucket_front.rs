//! Stands in front of a real S3 server, and adds what Amazon S3 and corporate networks have: a bucket policy, Object Lock,
//! and a proxy.

use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::certificates::TestCa;
use super::object_store::ObjectStore;

/// The server's name behind the proxy. It doesn't resolve, so only the proxy leads there.
pub const PROXIED_URL: &str = "https://objects.test";

const ODD_KEYS: &str = "<Contents><Key>peat/a&#x9;note</Key><Size>1</Size><LastModified>2027-01-01T00:00:00Z</LastModified>\
                        </Contents><CommonPrefixes><Prefix>peat//</Prefix></CommonPrefixes>";

#[derive(Clone, Default)]
pub struct Rules {
    /// Uploads need a checksum, as with a default Object Lock retention.
    pub is_locked: bool,
    /// New objects need this KMS key. The server has no KMS, so they aren't passed on.
    pub kms_key: Option<&'static str>,
    /// Requests with this method, whose path contains this text, are denied.
    pub denied: Option<(Method, &'static str)>,
    /// Every listing also has keys that Amazon S3 allows. The server would normalize them.
    pub has_odd_keys: bool,
    /// Uploads exceed the request rate.
    pub is_throttled: bool,
}

struct Shared {
    server: String,
    rules: Mutex<Rules>,
    log: Mutex<Vec<String>>,
}

pub struct BucketFront {
    pub url: String,
    /// A proxy through which [`PROXIED_URL`] leads to `url`.
    pub proxy: String,
    /// The CA of [`PROXIED_URL`].
    pub ca: TestCa,
    shared: Arc<Shared>,
    _tasks: JoinSet<()>,
}

impl BucketFront {
    pub async fn start(store: &ObjectStore) -> Self {
        let bind = async || TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let front = bind().await;
        let proxy = bind().await;
        let mut tasks = JoinSet::new();
        let [address, proxy_address] =
            [&front, &proxy].map(|one| one.local_addr().expect("an address"));
        let shared = Arc::new(Shared {
            server: store.url.clone(),
            rules: Mutex::default(),
            log: Mutex::default(),
        });
        let router = axum::Router::new().fallback(serve).with_state(Arc::clone(&shared));
        tasks.spawn(async { axum::serve(front, router).await.expect("it serves") });

        let ca = TestCa::new("buckets");
        let signed = ca.sign_for(&["objects.test".to_owned()], 2099);
        let chain =
            vec![CertificateDer::from_pem_slice(signed.cert.as_bytes()).expect("a certificate")];
        let tls = rustls::ServerConfig::builder_with_provider(peat_gateway_crypto::tls::provider())
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_no_client_auth()
            .with_single_cert(
                chain,
                PrivateKeyDer::from_pem_slice(signed.key.as_bytes()).expect("a key"),
            );
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(tls.expect("a configuration")));
        tasks.spawn(async move {
            while let Ok((client, _)) = proxy.accept().await {
                let mut client = BufReader::new(client);
                let acceptor = acceptor.clone();
                tokio::spawn(async move {
                    let mut head = String::new();
                    while !head.ends_with("\r\n\r\n") && client.read_line(&mut head).await? > 0 {}
                    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
                    let mut client = acceptor.accept(client).await?;
                    let mut front = TcpStream::connect(address).await?;
                    tokio::io::copy_bidirectional(&mut client, &mut front).await
                });
            }
        });
        Self {
            url: format!("http://{address}"),
            proxy: format!("http://{proxy_address}"),
            ca,
            shared,
            _tasks: tasks,
        }
    }

    pub fn set(&self, rules: Rules) {
        *self.shared.rules.lock().expect("no panic under the lock") = rules;
    }

    /// Counts the requests whose `STATUS METHOD URI` starts with `start` and contains `part`.
    pub fn count(&self, start: &str, part: &str) -> usize {
        let log = self.shared.log.lock().expect("no panic under the lock");
        log.iter().filter(|line| line.starts_with(start) && line.contains(part)).count()
    }
}

async fn serve(
    State(shared): State<Arc<Shared>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let rules = shared.rules.lock().expect("no panic under the lock").clone();
    let error = |status: StatusCode, code: &str, message: &str| {
        (status, format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>"))
            .into_response()
    };
    let query = uri.query().unwrap_or_default();
    let creates = query.starts_with("uploads") || (method == Method::PUT && query.is_empty());
    let has = |name: &str, value: &str| headers.get(name).is_some_and(|found| found == value);
    let response = match rules {
        _ if query.starts_with("delete") => {
            error(StatusCode::NOT_IMPLEMENTED, "NotImplemented", "No bulk deletion")
        }
        Rules { denied: Some((of, part)), .. } if of == method && uri.path().contains(part) => {
            error(StatusCode::FORBIDDEN, "AccessDenied", "A policy denies this")
        }
        Rules { is_throttled: true, .. } if method == Method::PUT => {
            error(StatusCode::SERVICE_UNAVAILABLE, "SlowDown", "Please reduce your request rate.")
        }
        Rules { is_locked: true, .. }
            if method == Method::PUT && !headers.contains_key("x-amz-checksum-sha256") =>
        {
            error(
                StatusCode::BAD_REQUEST,
                "InvalidRequest",
                "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters",
            )
        }
        Rules { kms_key: Some(key), .. } if creates => {
            if has("x-amz-server-side-encryption", "aws:kms")
                && has("x-amz-server-side-encryption-aws-kms-key-id", key)
            {
                [("etag", "\"1\"")].into_response()
            } else {
                error(
                    StatusCode::FORBIDDEN,
                    "AccessDenied",
                    "An explicit deny in a resource-based policy",
                )
            }
        }
        _ => {
            let client = reqwest::Client::builder().no_proxy().build().expect("a client");
            let request = client
                .request(method.clone(), format!("{}{uri}", shared.server))
                .headers(headers)
                .body(body);
            let response = request.send().await.expect("the server responds");
            if rules.has_odd_keys && query.contains("list-type") {
                let end = "</ListBucketResult>";
                let listing = response.text().await.expect("a listing");
                listing.replace(end, &format!("{ODD_KEYS}{end}")).into_response()
            } else {
                let status = response.status();
                let headers = response.headers().clone();
                (status, headers, response.bytes().await.expect("a body")).into_response()
            }
        }
    };
    shared
        .log
        .lock()
        .expect("no panic under the lock")
        .push(format!("{} {method} {uri}", response.status().as_u16()));
    response
}
