//! Tests for the API's TLS: supported protocols, the handshake timeout, and certificate reloading.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::connections::{
    REQUEST, SHORT, Server, TIMEOUT, closed, generous_limits, request, round_trip, start_with,
};
use crate::ServerCertificate;
use crate::connections::Limits;

/// A certificate file and its key file.
pub(super) struct Files {
    _root: TempDir,
    cert: PathBuf,
    key: PathBuf,
}

impl Files {
    pub(super) fn new() -> Self {
        let root = TempDir::new().unwrap();
        let cert = root.path().join("cert.pem");
        let key = root.path().join("key.pem");
        Self { _root: root, cert, key }
    }

    /// Writes a self-signed certificate for loopback and its key. The certificate expires when
    /// `until_year` begins.
    pub(super) fn write(&self, until_year: i32) -> rcgen::Certificate {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(until_year, 1, 1);
        let certificate = params.self_signed(&key).unwrap();
        std::fs::write(&self.cert, certificate.pem()).unwrap();
        std::fs::write(&self.key, key.serialize_pem()).unwrap();
        certificate
    }

    pub(super) fn load(&self) -> ServerCertificate {
        ServerCertificate::from_files(self.cert.clone(), self.key.clone(), false).unwrap()
    }
}

/// Connects as a client that trusts only this certificate and offers these protocols.
async fn connect(
    server: &Server,
    trusted: &rcgen::Certificate,
    protocols: &[&[u8]],
) -> io::Result<TlsStream<TcpStream>> {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.der().clone()).unwrap();
    let provider = peat_gateway_crypto::tls::provider();
    let mut client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    client.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    let name = ServerName::from(server.address.ip());
    TlsConnector::from(Arc::new(client)).connect(name, server.connect().await).await
}

fn protocol(stream: &TlsStream<TcpStream>) -> Option<&[u8]> {
    stream.get_ref().1.alpn_protocol()
}

#[tokio::test]
async fn both_http_versions_are_served_over_tls_and_plaintext_is_rejected() {
    let files = Files::new();
    let certificate = files.write(2100);
    let server = start_with(Some(files.load()), generous_limits()).await;
    for protocols in [&[&b"http/1.1"[..]][..], &[]] {
        let mut stream = connect(&server, &certificate, protocols).await.unwrap();
        assert_eq!(protocol(&stream), protocols.first().copied());
        round_trip(&mut stream).await;
    }
    let stream = connect(&server, &certificate, &[b"http/1.1", b"h2"]).await.unwrap();
    assert_eq!(protocol(&stream), Some(&b"h2"[..]));
    let (mut client, connection) =
        http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    let connection = tokio::spawn(connection);
    assert_eq!(client.send_request(request("/")).await.unwrap().status(), 200);
    connection.abort();

    let mut plain = server.connect().await;
    plain.write_all(REQUEST).await.unwrap();
    let mut response = Vec::new();
    // A connection reset counts as closed too.
    drop(tokio::time::timeout(TIMEOUT, plain.read_to_end(&mut response)).await.unwrap());
    assert!(!response.starts_with(b"HTTP"), "{:?}", String::from_utf8_lossy(&response));
}

#[tokio::test]
async fn a_handshake_has_the_same_timeout_as_a_first_request() {
    let files = Files::new();
    files.write(2100);
    let limits = Limits { first_request_timeout: SHORT, ..generous_limits() };
    let server = start_with(Some(files.load()), limits).await;
    let started = Instant::now();
    closed(&mut server.connect().await).await;
    assert!(started.elapsed() >= SHORT, "{:?}", started.elapsed());
}

#[tokio::test]
async fn reloaded_files_apply_to_the_next_handshake_and_invalid_ones_are_ignored() {
    let files = Files::new();
    let old = files.write(2100);
    let certificate = files.load();
    let server = start_with(Some(certificate.clone()), generous_limits()).await;
    let mut open = connect(&server, &old, &[]).await.unwrap();
    assert!(!certificate.reload_files().unwrap());

    let expires = certificate.expires();
    let no_pair = || {
        let cert = std::fs::read(&files.cert).unwrap();
        files.write(2100);
        std::fs::write(&files.cert, cert).unwrap();
    };
    let cases: [(&str, &dyn Fn()); 4] = [
        ("expired", &|| drop(files.write(2001))),
        ("consistent", &no_pair),
        ("no certificate", &|| std::fs::write(&files.cert, "garbage").unwrap()),
        ("no such file", &|| std::fs::remove_file(&files.cert).unwrap()),
    ];
    for (why, corrupt) in cases {
        corrupt();
        let error = certificate.reload_files().unwrap_err().to_string();
        assert!(error.to_lowercase().contains(why), "{why}: {error}");
        assert_eq!(certificate.expires(), expires, "{why}");
        connect(&server, &old, &[]).await.expect(why);
    }

    let new = files.write(2101);
    assert!(certificate.reload_files().unwrap());
    assert!(certificate.expires() > expires);
    connect(&server, &new, &[]).await.unwrap();
    assert!(connect(&server, &old, &[]).await.is_err());
    round_trip(&mut open).await;
}
