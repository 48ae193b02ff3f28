//! The API's server certificate, which is replaced atomically when its files change.
//!
//! ```text
//!  files ──► read, validated ──► current ──► the next handshake
//!                └── rejected: the current certificate stays in use
//! ```

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::SystemTime;

use peat_gateway_cluster::pem;
use peat_gateway_identity::certificate::any_client;
use rustls::ServerConfig;
use sha2::{Digest, Sha256};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use zeroize::Zeroizing;

/// The protocols offered by ALPN, the preferred one first.
const PROTOCOLS: [&[u8]; 2] = [b"h2", b"http/1.1"];

/// The server certificate and its key. Clones share them, so a reload applies to all clones.
#[derive(Clone)]
pub struct ServerCertificate(Arc<Shared>);

struct Shared {
    files: Files,
    current: RwLock<Arc<Loaded>>,
}

struct Files {
    cert: PathBuf,
    key: PathBuf,
    /// Whether the handshake requests a client certificate.
    asks_clients: bool,
}

/// One loaded version of the files.
struct Loaded {
    server: Arc<ServerConfig>,
    /// When the certificate expires.
    expires: SystemTime,
    digest: [u8; 32],
}

impl ServerCertificate {
    /// Loads a PEM certificate chain and its PEM key from two files. Blocks on disk I/O.
    ///
    /// An expired or not yet valid certificate only logs a warning, because a valid one can be loaded without a
    /// restart. With `asks_clients`, the handshake requests a client certificate but doesn't require one.
    ///
    /// # Errors
    /// A file can't be read, or the key doesn't match the certificate.
    pub fn load(cert: PathBuf, key: PathBuf, asks_clients: bool) -> Result<Self, String> {
        let files = Files { cert, key, asks_clients };
        let (loaded, good_now) = Contents::read(&files)?.load(&files)?;
        if let Err(reason) = good_now {
            tracing::warn!(reason, "clients will reject the HTTP API's certificate");
        }
        Ok(Self(Arc::new(Shared { files, current: RwLock::new(Arc::new(loaded)) })))
    }

    /// Reloads the files. Returns `false` if they are unchanged. Blocks on disk I/O.
    ///
    /// # Errors
    /// The files are invalid, or clients would reject the certificate. The old certificate stays
    /// in use.
    pub fn reload(&self) -> Result<bool, String> {
        let Shared { files, current } = &*self.0;
        let contents = Contents::read(files)?;
        if contents.digest() == self.current().digest {
            return Ok(false);
        }
        let (loaded, good_now) = contents.load(files)?;
        good_now?;
        *current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(loaded);
        Ok(true)
    }

    /// When the certificate expires.
    pub fn expires(&self) -> SystemTime {
        self.current().expires
    }

    /// Performs the TLS handshake with a client. The caller enforces the timeout.
    ///
    /// # Errors
    /// The client doesn't use TLS, or rejects the certificate.
    pub(super) async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let acceptor = TlsAcceptor::from(self.current().server.clone());
        acceptor.accept(stream).await
    }

    fn current(&self) -> Arc<Loaded> {
        self.0.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl fmt::Debug for ServerCertificate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "ServerCertificate({})", self.0.files.cert.display())
    }
}

/// The files' bytes.
struct Contents {
    cert: Vec<u8>,
    key: Zeroizing<Vec<u8>>,
}

impl Contents {
    fn read(files: &Files) -> Result<Self, String> {
        Ok(Self { cert: pem::read(&files.cert)?, key: pem::read(&files.key)?.into() })
    }

    fn digest(&self) -> [u8; 32] {
        let mut hasher = Sha256::new();
        for part in [&self.cert, &*self.key] {
            hasher.update((part.len() as u64).to_be_bytes());
            hasher.update(part);
        }
        hasher.finalize().into()
    }

    /// Builds the TLS server configuration, and reports whether the certificate is currently valid.
    fn load(&self, files: &Files) -> Result<(Loaded, Result<(), String>), String> {
        let wrong = |path: &Path, reason: String| format!("{}: {reason}", path.display());
        let in_cert = |reason| wrong(&files.cert, reason);
        let in_key = |reason| wrong(&files.key, reason);
        let chain = pem::certificates(&self.cert).map_err(in_cert)?;
        let key = pem::private_key(&self.key).map_err(in_key)?;
        let chain = pem::key_owner_first(chain, &key);
        let validity = pem::validity(&chain[0]).map_err(in_cert)?;
        let now = SystemTime::now();
        let good_now = if now < validity.start {
            Err(in_cert("it is not valid yet".to_owned()))
        } else if now >= validity.end {
            Err(in_cert("it has expired".to_owned()))
        } else {
            Ok(())
        };
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let server = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map(|versions| match files.asks_clients {
                true => versions.with_client_cert_verifier(any_client()),
                false => versions.with_no_client_auth(),
            })
            .and_then(|server| server.with_single_cert(chain, key));
        let mut server = server.map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => in_key(format!(
                "it doesn't match any certificate in {}: the key and certificate are inconsistent",
                files.cert.display()
            )),
            error => in_key(error.to_string()),
        })?;
        server.alpn_protocols = PROTOCOLS.map(<[u8]>::to_vec).into();
        let loaded =
            Loaded { server: Arc::new(server), expires: validity.end, digest: self.digest() };
        Ok((loaded, good_now))
    }
}
