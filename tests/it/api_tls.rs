//! The HTTP API over TLS, as used by operators, devices and load balancers (INV-7).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::support::certificates::{self, CA, CERT, KEY, TestCa};
use crate::support::cli::{CommandOutput, finish, text};
use crate::support::cluster::{ADMIN_TOKEN, Cluster, command};
use crate::support::{self, wait_for};

/// Timeout for a node to start or to detect a changed file, sized for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A node whose API has a certificate.
struct Fixture {
    cluster: Cluster,
    /// The directory that contains the certificate, its key and its CA.
    files: PathBuf,
}

impl Fixture {
    fn prepare(authority: &TestCa) -> Self {
        let mut cluster = Cluster::prepare(1);
        let files = cluster.directory().join("api");
        std::fs::create_dir(&files).expect("a directory");
        certificates::write(&files, CA, &authority.pem);
        authority.sign(2100).write(&files);
        cluster.set("PEAT_TLS_CERT", text(&files.join(CERT)));
        cluster.set("PEAT_TLS_KEY", text(&files.join(KEY)));
        cluster.set("PEAT_RELOAD_CHECK_MS", "200");
        cluster.nodes[0].unset("PEAT_HTTP_ADVERTISE");
        Self { cluster, files }
    }

    fn address(&self) -> String {
        format!("127.0.0.1:{}", self.cluster.nodes[0].http_port)
    }

    fn url(&self) -> String {
        format!("https://{}", self.address())
    }

    /// Runs the CLI with the CA file configured.
    fn run(&self, line: &str) -> CommandOutput {
        self.run_at(&self.url(), line)
    }

    fn run_at(&self, url: &str, line: &str) -> CommandOutput {
        let mut command = command();
        command
            .args(line.split_whitespace())
            .args(["-o", "json"])
            .env("PEAT_URL", url)
            .env("PEAT_CA", self.files.join(CA))
            .env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
        finish(command)
    }

    /// Connects as a client that offers a single ALPN protocol and trusts the CA file.
    async fn connect(&self, protocol: &[u8]) -> Result<TlsStream<TcpStream>, String> {
        let client = trusting(&self.files.join(CA), protocol);
        let stream = TcpStream::connect(self.address()).await.map_err(|error| error.to_string())?;
        let name = ServerName::try_from("127.0.0.1").expect("an address");
        let stream = TlsConnector::from(Arc::new(client)).connect(name, stream).await;
        let stream = stream.map_err(|error| error.to_string())?;
        assert_eq!(stream.get_ref().1.alpn_protocol(), Some(protocol));
        Ok(stream)
    }
}

fn trusting(authority: &Path, protocol: &[u8]) -> ClientConfig {
    let mut roots = RootCertStore::empty();
    let authority = CertificateDer::from_pem_file(authority).expect("a certificate");
    roots.add(authority).expect("a CA certificate");
    let mut client = ClientConfig::builder_with_provider(peat_gateway_crypto::tls::provider())
        .with_safe_default_protocol_versions()
        .expect("the defaults")
        .with_root_certificates(roots)
        .with_no_client_auth();
    client.alpn_protocols = vec![protocol.to_vec()];
    client
}

fn get(path: &str) -> Request<Empty<Bytes>> {
    Request::get(format!("https://127.0.0.1{path}")).body(Empty::new()).expect("a request")
}

async fn body(response: Response<Incoming>) -> String {
    assert_eq!(response.status(), 200);
    let bytes = response.into_body().collect().await.expect("the whole body").to_bytes();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Waits until a response on an existing connection contains `expected`.
async fn wait_contains(client: &http2::SendRequest<Empty<Bytes>>, path: &str, expected: &str) {
    wait_for(expected, TIMEOUT, || {
        let pending = client.clone().send_request(get(path));
        async move {
            let shown = body(pending.await.expect("a response")).await;
            if shown.contains(expected) { Ok(()) } else { Err(shown) }
        }
    })
    .await;
}

#[test]
fn operators_and_devices_are_served_over_tls_while_its_certificate_is_replaced() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let old = TestCa::new("old");
        let new = TestCa::new("new");
        let mut fixture = Fixture::prepare(&old);
        fixture.cluster.start_all();
        wait_for("an organization over HTTPS", TIMEOUT, || async {
            let created = fixture.run("org create acme --display-name Acme");
            if created.code == 0 { Ok(()) } else { Err(created) }
        })
        .await;
        let shown = fixture.run("cluster status").json();
        assert_eq!(shown["nodes"][0]["address"], fixture.url(), "{shown}");
        fixture.run("formation create field --org acme --policy open").json();
        let device = fixture.files.join("device.key");
        let enroll_command = "enrollment request drone-1 --org acme --formation field --key-file";
        let enrolled = fixture.run(&format!("{enroll_command} {}", text(&device))).json();
        assert!(enrolled["formation_secret"].is_string(), "{enrolled}");

        // A client that uses plain HTTP on that port, or doesn't trust the CA, fails.
        fixture.run_at(&fixture.url().replace("https", "http"), "org list").failed(6);
        certificates::write(&fixture.files, CA, &new.pem);
        fixture.run("org list").failed(6);
        certificates::write(&fixture.files, CA, &old.pem);

        let stream = TokioIo::new(fixture.connect(b"http/1.1").await.expect("a connection"));
        let (mut client, connection) = http1::handshake(stream).await.expect("HTTP/1.1");
        let connection = tokio::spawn(connection);
        let ready = client.send_request(get("/readyz")).await.expect("a response");
        assert!(body(ready).await.contains("ok"));
        connection.abort();
        let stream = TokioIo::new(fixture.connect(b"h2").await.expect("a connection"));
        let (client, connection) =
            http2::handshake(TokioExecutor::new(), stream).await.expect("HTTP/2");
        let connection = tokio::spawn(connection);

        // An unusable certificate is reported, and the old certificate stays in use.
        certificates::write(&fixture.files, CERT, "garbage");
        wait_contains(&client, "/health", "no certificate in PEM form").await;
        fixture.connect(b"h2").await.expect("the old certificate");
        new.sign(2101).write(&fixture.files);
        certificates::write(&fixture.files, CA, &new.pem);
        wait_for("the new certificate", TIMEOUT, || fixture.connect(b"h2")).await;
        fixture.run("org list").json();
        let done = "peat_file_reloads_total{result=\"done\",what=\"api_certificate\"} 1";
        wait_contains(&client, "/metrics", done).await;
        connection.abort();
    });
}

#[test]
fn a_certificate_without_its_key_fails_startup_and_names_the_file() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut fixture = Fixture::prepare(&TestCa::new("one"));
        certificates::write(&fixture.files, KEY, "");
        fixture.cluster.start_all();
        let node = &mut fixture.cluster.nodes[0];
        assert_eq!(node.wait_exit(TIMEOUT).await.code(), Some(1));
        let log = node.log_tail();
        assert!(log.contains(text(&fixture.files.join(KEY))), "{log}");
    });
}

#[test]
fn cli_reports_a_wrong_url_scheme_and_that_nothing_changed() {
    support::runtime().block_on(async {
        let mut fixture = Fixture::prepare(&TestCa::new("api"));
        fixture.cluster.start_all();
        wait_for("the node", TIMEOUT, || {
            let ready = fixture.run("ready");
            std::future::ready(if ready.code == 0 { Ok(()) } else { Err(ready) })
        })
        .await;
        let plain = Cluster::start_relaxed(1).await;
        let plain_url = plain.nodes[0].url();
        for (wrong, right) in [
            (format!("http://{}", fixture.address()), fixture.url()),
            (plain_url.replace("http:", "https:"), plain_url),
        ] {
            // A read, a write and a stream.
            for line in ["org list", "org create acme", "audit export"] {
                let error = fixture.run_at(&wrong, line).failed(6);
                assert!(
                    error.contains(&format!("scheme is probably wrong; try {right}")),
                    "{error}"
                );
            }
        }
        let error = fixture.run_at(&fixture.address(), "org list").failed(2);
        assert!(error.contains("start it with https://"), "{error}");
    });
}
