//! The certificates and secrets that the nodes share.

use std::path::{Path, PathBuf};

use peat_gateway_cli::pki;
use peat_gateway_cli::pki::{Ca, Purpose};
use peat_gateway_harness::certificates;

use super::DevError;
use super::directory::{Directory, write_private};

/// The paths of the shared secrets and certificates.
#[derive(Clone, Debug)]
pub(super) struct Secrets {
    /// The directory that contains the certificates.
    pub(super) tls: PathBuf,
    /// The file with the key-encryption key, as 64 hexadecimal digits.
    pub(super) kek: PathBuf,
    /// The file with the token that admits a node to the cluster.
    pub(super) cluster_token: PathBuf,
}

impl Secrets {
    /// Returns the certificates and secrets from an earlier run, or generates new ones.
    ///
    /// # Errors
    /// A file system operation or the random number generator fails.
    pub(super) fn load_or_generate(directory: &Directory) -> Result<Self, DevError> {
        let tls = directory.subdirectory("tls")?;
        let secrets = directory.subdirectory("secrets")?;
        let made =
            Self { tls, kek: secrets.join("kek"), cluster_token: secrets.join("cluster-token") };
        for path in [&made.kek, &made.cluster_token] {
            if !path.exists() {
                write_private(path, pki::random_secret().map_err(failed)?.as_bytes())?;
            }
        }
        if !made.tls.join(certificates::KEY).exists() {
            write_certificates(&made.tls)?;
        }
        Ok(made)
    }
}

/// Writes a CA, and one certificate for all nodes. Its key comes last, so that its presence means that all are complete.
fn write_certificates(directory: &Path) -> Result<(), DevError> {
    let (ca, own) = Ca::generate(Purpose::Peer).map_err(failed)?;
    let names = ["localhost", "127.0.0.1"].map(str::to_owned);
    let node = ca.issue(Purpose::Peer, &names, ca.expires()).map_err(failed)?;
    write_private(&directory.join(certificates::CA), own.certificate.as_bytes())?;
    write_private(&directory.join(certificates::CERT), node.certificate.as_bytes())?;
    write_private(&directory.join(certificates::KEY), node.key.as_bytes())
}

fn failed(error: pki::Error) -> DevError {
    DevError::Certificates(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(path: &Path) -> String {
        std::fs::read_to_string(path).unwrap()
    }

    #[test]
    fn certificates_and_secrets_are_generated_once_and_reused() {
        let root = tempfile::tempdir().unwrap();
        let directory = Directory::open(root.path(), false).unwrap();
        let secrets = Secrets::load_or_generate(&directory).unwrap();
        let files = [
            secrets.tls.join(certificates::CA),
            secrets.tls.join(certificates::CERT),
            secrets.tls.join(certificates::KEY),
            secrets.kek,
            secrets.cluster_token,
        ];
        let first: Vec<String> = files.iter().map(|path| text(path)).collect();
        assert!(first[0].contains("BEGIN CERTIFICATE") && first[2].contains("PRIVATE KEY"));
        assert!(peat_gateway_host::kek::Kek::parse(&first[3]).is_ok());
        Secrets::load_or_generate(&directory).unwrap();
        let second: Vec<String> = files.iter().map(|path| text(path)).collect();
        assert_eq!(first, second);
    }
}
