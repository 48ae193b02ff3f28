//! Peer TLS certificates, which are replaced atomically when their files change.
//!
//! ```text
//!  files ──► read, checked against each other and the clock ──► current ──► the next handshake
//!                └── rejected: the current ones stay in use                 (inbound or outbound)
//! ```
//!
//! A node presents the same certificate as a server and as a client, and trusts certificates signed by
//! the CAs in the bundle. Established connections stay open, because their handshake is already complete.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, SystemTime};

use peat_gateway_crypto::{mode, sha256, tls};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

use super::connection::TcpStream;
use crate::config::PeerTls;
use crate::error::PeerTlsError;
use peat_gateway_host::pem::{
    leaf_first, parse_certificates, parse_private_key, read_file, validity_period,
};

/// Timeout for a peer's TLS handshake, after which the connection is closed.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// The ALPN ID of HTTP/2, which gRPC requires.
const PROTOCOL: &[u8] = b"h2";

/// The certificates in use.
pub(crate) struct PeerCertificates {
    files: PeerTls,
    /// The host at which other nodes reach this node. The node's certificate must name this
    /// host.
    own_host: Option<ServerName<'static>>,
    current: RwLock<Arc<Loaded>>,
    /// Maps each discovered address to its DNS name, both as `host:port`. A discovered node's
    /// certificate may carry only the name.
    names: Mutex<BTreeMap<String, String>>,
}

/// The TLS configurations built from one version of the files.
struct Loaded {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    /// When this node's certificate expires.
    expires: SystemTime,
    fingerprints: PeerFingerprints,
    content: [u8; sha256::DIGEST_BYTES],
}

/// The SHA-256 fingerprints of the certificates that a node has loaded, in hexadecimal.
#[derive(Clone, Debug)]
pub struct PeerFingerprints {
    /// That of the node's own certificate.
    pub certificate: String,
    /// Those of the CAs that it trusts.
    pub cas: Vec<String>,
}

/// Validates the peer certificate files without starting a node. `own_address` is the `host:port`
/// at which other nodes reach this node. Blocks on disk I/O.
///
/// # Errors
/// A file can't be read or parsed, or the key doesn't match the certificate. A node would fail to
/// start.
pub fn validate(files: &PeerTls, own_address: &str) -> Result<(), PeerTlsError> {
    PeerCertificates::load(files, own_address).map(drop)
}

impl PeerCertificates {
    /// Reads the files. `own_address` is the `host:port` at which other nodes reach this node.
    ///
    /// A certificate that other nodes would reject only causes a warning, because corrected files are picked
    /// up without a restart.
    ///
    /// # Errors
    /// A file can't be read, or the key doesn't match the certificate.
    pub(crate) fn load(files: &PeerTls, own_address: &str) -> Result<Self, PeerTlsError> {
        let own_host = host(own_address).and_then(|host| ServerName::try_from(host).ok());
        let contents = Contents::read(files)?;
        let (loaded, checker) = contents.load(files)?;
        if let Err(error) = checker.check(own_host.as_ref()) {
            let reason = error.to_string();
            tracing::warn!(reason, "the other nodes will reject this node's peer certificate");
        }
        let current = RwLock::new(Arc::new(loaded));
        Ok(Self { files: files.clone(), own_host, current, names: Mutex::default() })
    }

    /// Reloads the files. Returns `false` if they are unchanged. Blocks on disk I/O.
    ///
    /// # Errors
    /// The new certificates are unusable, or other nodes would reject them. The old certificates
    /// stay in use.
    pub(crate) fn reload(&self) -> Result<bool, PeerTlsError> {
        let contents = Contents::read(&self.files)?;
        if contents.hash() == self.current().content {
            return Ok(false);
        }
        let (loaded, checker) = contents.load(&self.files)?;
        checker.check(self.own_host.as_ref())?;
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(loaded);
        Ok(true)
    }

    /// Replaces the table of DNS names through which unknown nodes were discovered.
    pub(crate) fn set_discovered_names(&self, names: BTreeMap<String, String>) {
        *self.names.lock().unwrap_or_else(PoisonError::into_inner) = names;
    }

    /// Returns the DNS name that resolved to an address.
    pub(crate) fn name_of(&self, address: &str) -> Option<String> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner).get(address).cloned()
    }

    /// When this node's certificate expires.
    pub(crate) fn expires(&self) -> SystemTime {
        self.current().expires
    }

    pub(crate) fn fingerprints(&self) -> PeerFingerprints {
        self.current().fingerprints.clone()
    }

    /// Runs the server side of the handshake. The peer must present a certificate from a trusted CA.
    ///
    /// # Errors
    /// The handshake failed or timed out.
    pub(crate) async fn accept(
        &self,
        stream: TcpStream,
    ) -> io::Result<server::TlsStream<TcpStream>> {
        let acceptor = TlsAcceptor::from(self.current().server.clone());
        with_handshake_timeout(acceptor.accept(stream)).await
    }

    /// Runs the client side of the handshake with the peer at `address`, whose certificate must match its host.
    ///
    /// # Errors
    /// The handshake failed or timed out.
    pub(crate) async fn connect(
        &self,
        address: &str,
        stream: TcpStream,
    ) -> io::Result<client::TlsStream<TcpStream>> {
        let name = host(address).and_then(|host| ServerName::try_from(host).ok());
        let name = name.ok_or_else(|| io::Error::other("the address has no host name"))?;
        let connector = TlsConnector::from(self.current().client.clone());
        with_handshake_timeout(connector.connect(name, stream)).await
    }

    fn current(&self) -> Arc<Loaded> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

async fn with_handshake_timeout<T>(
    handshake: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let done = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await;
    done.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// The host of `host:port`, without the brackets of an IPv6 address.
fn host(address: &str) -> Option<String> {
    let (host, _) = address.rsplit_once(':')?;
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    (!bare.is_empty()).then(|| bare.to_owned())
}

/// The files' bytes.
struct Contents {
    ca: Vec<u8>,
    cert: Vec<u8>,
    key: zeroize::Zeroizing<Vec<u8>>,
}

impl Contents {
    fn read(files: &PeerTls) -> Result<Self, PeerTlsError> {
        Ok(Self {
            ca: read_file(&files.ca)?,
            cert: read_file(&files.cert)?,
            key: read_file(&files.key)?.into(),
        })
    }

    fn hash(&self) -> [u8; sha256::DIGEST_BYTES] {
        let mut hasher = sha256::Hasher::new();
        for part in [&self.ca, &self.cert, &*self.key] {
            hasher.update((part.len() as u64).to_be_bytes());
            hasher.update(part);
        }
        hasher.finish()
    }

    /// Builds the client and server configurations, and a checker that verifies certificates as a
    /// peer would.
    fn load(&self, files: &PeerTls) -> Result<(Loaded, Checker), PeerTlsError> {
        let invalid = |path: &Path, error| PeerTlsError::Parse { path: path.to_owned(), error };
        let unusable = |path: &Path, error| PeerTlsError::Unusable { path: path.to_owned(), error };
        let authorities =
            parse_certificates(&self.ca).map_err(|error| invalid(&files.ca, error))?;
        let chain = parse_certificates(&self.cert).map_err(|error| invalid(&files.cert, error))?;
        let key = parse_private_key(&self.key).map_err(|error| invalid(&files.key, error))?;
        let chain = leaf_first(chain, &key);
        let fingerprint =
            |certificate: &CertificateDer<'_>| hex::encode(sha256::digest(certificate));
        let fingerprints = PeerFingerprints {
            certificate: fingerprint(&chain[0]),
            cas: authorities.iter().map(fingerprint).collect(),
        };
        let mut roots = RootCertStore::empty();
        for authority in authorities {
            roots.add(authority).map_err(|error| unusable(&files.ca, error))?;
        }
        let roots = Arc::new(roots);
        let expires = validity_period(&chain[0]).map_err(|error| invalid(&files.cert, error))?.end;
        let provider = tls::provider();
        let checker = Checker::new(&roots, &provider, &chain, &files.cert)?;
        let server = server_config(&checker, &provider, &chain, &key)
            .map_err(|error| unusable(&files.key, error))?;
        let client = client_config(roots, provider, chain, key)
            .map_err(|error| unusable(&files.key, error))?;
        let server = Arc::new(server);
        let client = Arc::new(client);
        Ok((Loaded { server, client, expires, fingerprints, content: self.hash() }, checker))
    }
}

fn server_config(
    checker: &Checker,
    provider: &Arc<CryptoProvider>,
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
) -> Result<ServerConfig, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(checker.clients.clone())
        .with_single_cert(chain.to_vec(), key.clone_key())?;
    config.alpn_protocols = vec![PROTOCOL.to_vec()];
    mode::check_tls("peer connections", config.fips())?;
    Ok(config)
}

fn client_config(
    roots: Arc<RootCertStore>,
    provider: Arc<CryptoProvider>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ClientConfig, rustls::Error> {
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)?;
    config.alpn_protocols = vec![PROTOCOL.to_vec()];
    mode::check_tls("peer connections", config.fips())?;
    Ok(config)
}

/// Verifies this node's certificate the same way that other nodes will.
struct Checker {
    clients: Arc<dyn ClientCertVerifier>,
    servers: Arc<WebPkiServerVerifier>,
    chain: Vec<CertificateDer<'static>>,
    cert_file: PathBuf,
}

impl Checker {
    fn new(
        roots: &Arc<RootCertStore>,
        provider: &Arc<CryptoProvider>,
        chain: &[CertificateDer<'static>],
        cert_file: &Path,
    ) -> Result<Self, PeerTlsError> {
        let clients =
            WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
        let servers =
            WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
        Ok(Self {
            clients: clients.map_err(PeerTlsError::CaBundle)?,
            servers: servers.map_err(PeerTlsError::CaBundle)?,
            chain: chain.to_vec(),
            cert_file: cert_file.to_owned(),
        })
    }

    /// # Errors
    /// The certificate is outside its validity period, isn't signed by a CA in the bundle, or is for another
    /// host.
    fn check(&self, own_host: Option<&ServerName<'_>>) -> Result<(), PeerTlsError> {
        let rejection = |error| PeerTlsError::Untrusted { path: self.cert_file.clone(), error };
        let (own, between) = self.chain.split_first().expect("a chain has a first certificate");
        let now = UnixTime::now();
        self.clients.verify_client_cert(own, between, now).map_err(rejection)?;
        if let Some(host) = own_host {
            self.servers.verify_server_cert(own, between, host, &[], now).map_err(rejection)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::Arc;

    use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
    use tempfile::TempDir;

    use super::PeerCertificates;
    use crate::config::PeerTls;
    use crate::transport::connection::{TcpListener, TcpStream};
    use crate::transport::peers::connect;

    const OWN: &str = "127.0.0.1:7000";

    struct Authority {
        pem: String,
        issuer: Issuer<'static, KeyPair>,
    }

    impl Authority {
        fn new() -> Self {
            let key = KeyPair::generate().unwrap();
            let mut params = CertificateParams::new(Vec::new()).unwrap();
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            let pem = params.self_signed(&key).unwrap().pem();
            Self { pem, issuer: Issuer::new(params, key) }
        }

        fn sign(&self, name: &str, until_year: i32) -> Identity {
            let key = KeyPair::generate().unwrap();
            let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
            params.not_after = rcgen::date_time_ymd(until_year, 1, 1);
            let certificate = params.signed_by(&key, &self.issuer).unwrap();
            Identity { cert: certificate.pem(), key: key.serialize_pem() }
        }
    }

    /// A certificate and its key, in PEM.
    #[derive(Clone)]
    struct Identity {
        cert: String,
        key: String,
    }

    struct Files {
        _root: TempDir,
        files: PeerTls,
    }

    impl Files {
        fn new() -> Self {
            let root = TempDir::new().unwrap();
            let path = |name: &str| root.path().join(name);
            let files = PeerTls { ca: path("ca"), cert: path("cert"), key: path("key") };
            Self { _root: root, files }
        }

        fn write(&self, ca: &str, identity: &Identity) {
            std::fs::write(&self.files.ca, ca).unwrap();
            std::fs::write(&self.files.cert, &identity.cert).unwrap();
            std::fs::write(&self.files.key, &identity.key).unwrap();
        }

        fn load(&self) -> PeerCertificates {
            PeerCertificates::load(&self.files, OWN).unwrap()
        }
    }

    /// Runs one handshake, and returns whether it succeeded on both sides.
    async fn handshake(server: &PeerCertificates, client: &PeerCertificates) -> bool {
        let listener = TcpListener::bind(&[(Ipv4Addr::LOCALHOST, 0).into()]).await.unwrap();
        let address = listener.local_addr().unwrap();
        let accepting = async { server.accept(listener.accept().await.unwrap().0).await };
        let connecting = async {
            let stream = TcpStream::connect(&address.to_string()).await.unwrap();
            client.connect(&address.to_string(), stream).await
        };
        let (accepted, connected) = tokio::join!(accepting, connecting);
        accepted.is_ok() && connected.is_ok()
    }

    #[tokio::test]
    async fn every_handshake_succeeds_during_stepwise_ca_rotation() {
        let old = Authority::new();
        let new = Authority::new();
        let files = [Files::new(), Files::new()];
        for node in &files {
            node.write(&old.pem, &old.sign("127.0.0.1", 2100));
        }
        let nodes = [files[0].load(), files[1].load()];
        let all_talk =
            async || handshake(&nodes[0], &nodes[1]).await && handshake(&nodes[1], &nodes[0]).await;
        let both = format!("{}{}", old.pem, new.pem);
        let steps: [&dyn Fn(&Files); 3] = [
            &|node| std::fs::write(&node.files.ca, &both).unwrap(),
            &|node| node.write(&both, &new.sign("127.0.0.1", 2100)),
            &|node| std::fs::write(&node.files.ca, &new.pem).unwrap(),
        ];
        for (number, step) in steps.into_iter().enumerate() {
            for (node, files) in nodes.iter().zip(&files) {
                step(files);
                assert!(node.reload().unwrap());
                assert!(!node.reload().unwrap());
                assert!(all_talk().await, "step {number}");
            }
        }
        let untrusted = Files::new();
        untrusted.write(&both, &old.sign("127.0.0.1", 2100));
        assert!(!handshake(&nodes[0], &untrusted.load()).await, "the old CA is no longer trusted");
    }

    #[tokio::test]
    async fn node_discovered_by_name_needs_a_certificate_for_that_name_or_its_address() {
        let authority = Authority::new();
        for (certificate_name, discovered_as, accepted) in [
            ("gw-1.test", Some("gw-1.test"), true),
            ("gw-1.test", Some("gw-2.test"), false),
            ("gw-1.test", None, false),
            ("127.0.0.1", Some("gw-1.test"), true),
            ("127.0.0.1", None, true),
        ] {
            let files = Files::new();
            files.write(&authority.pem, &authority.sign(certificate_name, 2100));
            let node = Arc::new(files.load());
            let listener = TcpListener::bind(&[(Ipv4Addr::LOCALHOST, 0).into()]).await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let server = node.clone();
            let accepting = tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    drop(server.accept(stream).await);
                }
            });
            let name = discovered_as.map(|name| (address.clone(), format!("{name}:7000")));
            node.set_discovered_names(name.into_iter().collect());
            let connected =
                connect(&crate::transport::address::PeerAddress::new(&address), Some(node)).await;
            assert_eq!(
                connected.is_ok(),
                accepted,
                "{certificate_name} found by {discovered_as:?}"
            );
            accepting.abort();
        }
    }

    #[tokio::test]
    async fn reload_rejects_files_that_peers_would_reject_and_keeps_the_old_ones() {
        let authority = Authority::new();
        let other = Authority::new();
        let files = Files::new();
        files.write(&authority.pem, &authority.sign("127.0.0.1", 2100));
        let node = files.load();
        let before = node.expires();
        let good = authority.sign("127.0.0.1", 2101);
        let cases = [
            ("expired", authority.pem.clone(), authority.sign("127.0.0.1", 2001), "expired"),
            ("another CA", authority.pem.clone(), other.sign("127.0.0.1", 2100), "reject"),
            ("another host", authority.pem.clone(), authority.sign("else.where", 2100), "reject"),
            ("no PEM", "garbage".to_owned(), good.clone(), "no certificate"),
            (
                "another key",
                authority.pem.clone(),
                Identity { key: other.sign("x", 2100).key, ..good.clone() },
                "key",
            ),
            (
                "no key",
                authority.pem.clone(),
                Identity { key: String::new(), ..good.clone() },
                "no private key",
            ),
        ];
        for (case, ca, own, expected) in cases {
            files.write(&ca, &own);
            let rejection = node.reload().expect_err(case).to_string();
            assert!(rejection.to_lowercase().contains(expected), "{case}: {rejection}");
            assert_eq!(node.expires(), before, "{case}");
            assert!(handshake(&node, &node).await, "{case}");
        }
        files.write(&authority.pem, &good);
        assert!(node.reload().unwrap());
        assert!(node.expires() > before);
    }
}
