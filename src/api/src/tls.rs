//! The API's server certificate, which is replaced atomically when its files change.
//!
//! ```text
//!  files ──► read, validated ──► current ──► the next handshake
//!                └── rejected: the current certificate stays in use
//! ```

use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::SystemTime;
use std::{fmt, io};

use peat_gateway_crypto::{mode, sha256, tls};
use peat_gateway_host::pem;
use peat_gateway_identity::certificate::any_client;
use rustls::ServerConfig;
use thiserror::Error;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use zeroize::Zeroizing;

/// The protocols offered by ALPN, the preferred one first.
const PROTOCOLS: [&[u8]; 2] = [b"h2", b"http/1.1"];

/// The reason that the certificate and key files can't be used.
#[derive(Debug, Error)]
pub enum CertificateError {
    /// A file can't be read.
    #[error(transparent)]
    Read(#[from] pem::FileError),
    /// A file doesn't contain a usable certificate or key.
    #[error("{}: {error}", path.display())]
    Parse {
        /// The file.
        path: PathBuf,
        /// What is wrong with its content.
        error: pem::ParseError,
    },
    /// The key belongs to none of the certificates.
    #[error(
        "{}: it doesn't match any certificate in {}: the key and certificate are inconsistent",
        key.display(),
        cert.display()
    )]
    KeyMismatch {
        /// The certificate file.
        cert: PathBuf,
        /// The key file.
        key: PathBuf,
    },
    /// The TLS library rejects the key, for example because of its algorithm.
    #[error("{}: {error}", key.display())]
    UnusableKey {
        /// The key file.
        key: PathBuf,
        /// The TLS library's error.
        error: rustls::Error,
    },
    /// The certificate's validity period hasn't started.
    #[error("{}: it is not valid yet", cert.display())]
    NotYetValid {
        /// The certificate file.
        cert: PathBuf,
    },
    /// The certificate has expired.
    #[error("{}: it has expired", cert.display())]
    Expired {
        /// The certificate file.
        cert: PathBuf,
    },
}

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
    request_client_cert: bool,
}

/// One loaded version of the files.
struct Loaded {
    server: Arc<ServerConfig>,
    validity: std::ops::Range<SystemTime>,
    digest: [u8; 32],
}

impl ServerCertificate {
    /// Loads a PEM certificate chain and its PEM key from two files. Blocks on disk I/O.
    ///
    /// An expired or not yet valid certificate only logs a warning, because a valid one can be loaded without a
    /// restart. With `request_client_cert`, the handshake requests a client certificate but doesn't require one.
    ///
    /// # Errors
    /// A file can't be read, or the key doesn't match the certificate.
    pub fn from_files(
        cert: PathBuf,
        key: PathBuf,
        request_client_cert: bool,
    ) -> Result<Self, CertificateError> {
        let files = Files { cert, key, request_client_cert };
        let (loaded, time_check) = Contents::read(&files)?.load(&files)?;
        if let Err(error) = time_check {
            let reason = error.to_string();
            tracing::warn!(reason, "clients will reject the HTTP API's certificate");
        }
        Ok(Self(Arc::new(Shared { files, current: RwLock::new(Arc::new(loaded)) })))
    }

    /// Reloads the files. Returns `false` if they are unchanged. Blocks on disk I/O.
    ///
    /// # Errors
    /// The files are invalid, or clients would reject the certificate. The old certificate stays
    /// in use.
    pub fn reload_files(&self) -> Result<bool, CertificateError> {
        let Shared { files, current } = &*self.0;
        let contents = Contents::read(files)?;
        if contents.digest() == self.current().digest {
            return Ok(false);
        }
        let (loaded, time_check) = contents.load(files)?;
        time_check?;
        *current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(loaded);
        Ok(true)
    }

    /// When the certificate expires.
    pub fn expires(&self) -> SystemTime {
        self.current().validity.end
    }

    /// When the certificate became valid.
    pub fn valid_from(&self) -> SystemTime {
        self.current().validity.start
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
    fn read(files: &Files) -> Result<Self, CertificateError> {
        Ok(Self { cert: pem::read_file(&files.cert)?, key: pem::read_file(&files.key)?.into() })
    }

    fn digest(&self) -> [u8; 32] {
        let mut hasher = sha256::Hasher::new();
        for part in [&self.cert, &*self.key] {
            hasher.update((part.len() as u64).to_be_bytes());
            hasher.update(part);
        }
        hasher.finish()
    }

    /// Builds the TLS server configuration, and reports whether the certificate is currently valid.
    fn load(
        &self,
        files: &Files,
    ) -> Result<(Loaded, Result<(), CertificateError>), CertificateError> {
        let in_cert = |error| CertificateError::Parse { path: files.cert.clone(), error };
        let in_key = |error| CertificateError::Parse { path: files.key.clone(), error };
        let chain = pem::parse_certificates(&self.cert).map_err(in_cert)?;
        let key = pem::parse_private_key(&self.key).map_err(in_key)?;
        let chain = pem::leaf_first(chain, &key);
        let validity = pem::validity_period(&chain[0]).map_err(in_cert)?;
        let now = SystemTime::now();
        let time_check = if now < validity.start {
            Err(CertificateError::NotYetValid { cert: files.cert.clone() })
        } else if now >= validity.end {
            Err(CertificateError::Expired { cert: files.cert.clone() })
        } else {
            Ok(())
        };
        let provider = tls::provider();
        let server = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map(|versions| {
                if files.request_client_cert {
                    versions.with_client_cert_verifier(any_client())
                } else {
                    versions.with_no_client_auth()
                }
            })
            .and_then(|server| server.with_single_cert(chain, key))
            .and_then(|server| {
                mode::check_tls("the API", server.fips())?;
                Ok(server)
            });
        let mut server = server.map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => {
                CertificateError::KeyMismatch { cert: files.cert.clone(), key: files.key.clone() }
            }
            error => CertificateError::UnusableKey { key: files.key.clone(), error },
        })?;
        server.alpn_protocols = PROTOCOLS.map(<[u8]>::to_vec).into();
        let loaded = Loaded { server: Arc::new(server), validity, digest: self.digest() };
        Ok((loaded, time_check))
    }
}
