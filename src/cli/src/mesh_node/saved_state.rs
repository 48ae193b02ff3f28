//! The state that an enrolled node persists between runs.
//!
//! ```text
//!   STATE/device.key         the certified key, which is also the endpoint key; 32 bytes. Secret
//!   STATE/formation.secret   the secret shared by all members; 32 bytes. Secret
//!   STATE/certificate        the certificate in wire format
//!   STATE/former-gateways    after a rotation: the gateway's endpoint IDs under earlier secrets; 32 bytes each
//!   STATE/gateway.json       after enrolling over HTTP: the formation, and how to reach the gateway in its mesh
//! ```

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::console::{Exit, Failure};
use peat_gateway_api_types::MeshGateway;
use peat_gateway_crypto::ed25519::KeyPair;
use peat_gateway_host::private_file;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::identity::endpoint_id;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::enrolling::{Membership, random};

/// The parent of the default state directories, relative to the working directory.
const DEFAULT_PARENT: &str = "peat-devices";

/// The state directory of an enrolled node.
#[derive(Clone)]
pub(super) struct SavedState {
    pub(super) directory: PathBuf,
    /// The name from which the gateway's endpoint ID is derived.
    pub(super) gateway_name: String,
}

/// What a node learned by enrolling over HTTP.
#[derive(Serialize, Deserialize)]
pub(super) struct SavedGateway {
    /// The formation that the node enrolled in, as `ORG/FORMATION`.
    pub(super) formation: String,
    /// `None` if the gateway is too old to report it.
    pub(super) gateway: Option<MeshGateway>,
}

/// Returns the state directory of a node without `--state`. Any name becomes one distinct path component.
pub(super) fn default_directory(mesh: &str, name: &str) -> PathBuf {
    let component = |text: &str| -> String {
        let escape = |byte: u8| {
            if byte.is_ascii_alphanumeric() || b"-_".contains(&byte) {
                char::from(byte).to_string()
            } else {
                format!("%{byte:02X}")
            }
        };
        text.bytes().map(escape).collect()
    };
    [DEFAULT_PARENT.to_owned(), component(mesh), component(name)].iter().collect()
}

impl SavedState {
    /// Returns the device's key, generating it on the first run.
    pub(super) fn device_key(&self) -> Result<KeyPair, Failure> {
        let path = self.directory.join("device.key");
        if let Some(secret) = read_secret(&path)? {
            return Ok(KeyPair::from_seed(&secret));
        }
        let secret = random()?;
        fs::create_dir_all(&self.directory)
            .and_then(|()| private_file::replace(&path, secret.as_slice()))
            .map_err(|error| {
                let path = path.display();
                let message = format!(
                    "could not save the node's key in {path}: {error}; pass a writable directory as --state"
                );
                Failure::new(Exit::Failed, message)
            })?;
        Ok(KeyPair::from_seed(&secret))
    }

    pub(super) fn membership(&self) -> Result<Option<Membership>, Failure> {
        let path = self.directory.join("certificate");
        let Some(encoded) = read(&path)? else { return Ok(None) };
        let certificate =
            MeshCertificate::decode(&encoded).map_err(|error| corrupt(&path, &error))?;
        let secret = read_secret(&self.directory.join("formation.secret"))?;
        Ok(secret.map(|secret| (certificate, secret)))
    }

    /// Writes the certificate last, so that its presence implies that the state is complete.
    pub(super) fn keep(
        &self,
        certificate: &MeshCertificate,
        secret: &[u8; 32],
    ) -> Result<(), Failure> {
        let path = self.directory.join("formation.secret");
        let former = self.directory.join("former-gateways");
        if let Some(old) = read_secret(&path)?.filter(|old| **old != *secret) {
            let mut ids = read(&former)?.unwrap_or_default();
            ids.extend_from_slice(endpoint_id(old.as_slice(), &self.gateway_name).as_bytes());
            private_file::replace(&former, &ids)?;
        }
        private_file::replace(&path, secret)?;
        Ok(private_file::replace(&self.directory.join("certificate"), &certificate.encode())?)
    }

    /// Replaces an endpoint ID that the gateway had under an earlier secret, as in the node's join string.
    pub(super) fn current(&self, mut peer: PeerAddress) -> Result<PeerAddress, Failure> {
        let former = read(&self.directory.join("former-gateways"))?.unwrap_or_default();
        if former.chunks(32).any(|id| id == peer.id.as_bytes())
            && let Some((_, secret)) = self.membership()?
        {
            peer.id = endpoint_id(secret.as_slice(), &self.gateway_name);
        }
        Ok(peer)
    }

    pub(super) fn gateway(&self) -> Result<Option<SavedGateway>, Failure> {
        let path = self.directory.join("gateway.json");
        let Some(json) = read(&path)? else { return Ok(None) };
        serde_json::from_slice(&json).map(Some).map_err(|error| corrupt(&path, &error))
    }

    pub(super) fn keep_gateway(&self, gateway: &SavedGateway) -> Result<(), Failure> {
        let json = serde_json::to_vec(gateway).expect("strings always serialize");
        Ok(private_file::replace(&self.directory.join("gateway.json"), &json)?)
    }
}

fn corrupt(path: &Path, error: &dyn std::fmt::Display) -> Failure {
    Failure::new(Exit::Failed, format!("could not use {}: {error}", path.display()))
}

/// Reads a file, if it exists.
fn read(path: &Path) -> Result<Option<Zeroizing<Vec<u8>>>, Failure> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(Zeroizing::new(bytes))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(corrupt(path, &error)),
    }
}

/// Reads a 32-byte secret from a file, if the file exists.
fn read_secret(path: &Path) -> Result<Option<Zeroizing<[u8; 32]>>, Failure> {
    let Some(bytes) = read(path)? else { return Ok(None) };
    let mut secret = Zeroizing::new([0; 32]);
    if bytes.len() != secret.len() {
        let wrong = format!("{} has {} bytes instead of 32", path.display(), bytes.len());
        return Err(Failure::new(Exit::Failed, wrong));
    }
    secret.copy_from_slice(&bytes);
    Ok(Some(secret))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_enrolled_node_keeps_its_key() {
        let root = tempfile::tempdir().unwrap();
        let kept = SavedState { directory: root.path().join("state"), gateway_name: String::new() };
        let key = kept.device_key().unwrap();
        assert_eq!(kept.device_key().unwrap().seed(), key.seed());
        assert!(kept.membership().unwrap().is_none());
        fs::write(root.path().join("state/device.key"), "short").unwrap();
        assert!(kept.device_key().err().unwrap().message().ends_with("has 5 bytes instead of 32"));
    }

    #[test]
    fn a_name_cannot_leave_the_default_directory() {
        let directory = default_directory("0123ABCD", "../é 1");
        assert_eq!(directory, Path::new("peat-devices/0123ABCD/%2E%2E%2F%C3%A9%201"));
    }
}
