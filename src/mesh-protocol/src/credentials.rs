//! The credentials that members of a mesh receive. They exclude the seed and the authority's secret key.
//!
//! ```text
//!   u16 LE name length │ name │ 8 mesh id │ 32 formation secret │ 32 authority public key │ u8 policy
//! ```

use std::fmt;

use zeroize::Zeroizing;

use crate::genesis::Genesis;
use crate::policy::Policy;
use crate::reader::{Missing, Reader};

/// Size of encoded credentials in bytes, excluding the name.
const FIXED_BYTES: usize = 75;
/// Length of a mesh ID: eight hexadecimal digits.
const MESH_ID_BYTES: usize = 8;

/// A member's credentials. `Debug` omits the formation secret, which grants access to the mesh.
#[derive(Clone)]
pub struct Credentials {
    mesh_name: String,
    mesh_id: String,
    formation_secret: Zeroizing<[u8; 32]>,
    authority_public_key: [u8; 32],
    policy: Policy,
}

/// Credentials could not be decoded.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum CredentialsError {
    /// The input is shorter than the minimum length.
    #[error("failed to decode credentials: got {bytes} bytes, expected at least {FIXED_BYTES}")]
    TooShort {
        /// The length of the input.
        bytes: usize,
    },
    /// The input is truncated.
    #[error("failed to decode credentials: truncated {field}")]
    Truncated {
        /// The name of the truncated field.
        field: &'static str,
    },
    /// The name or the mesh ID is not UTF-8.
    #[error("failed to decode credentials: the {field} is not UTF-8")]
    NotUtf8 {
        /// The name of the field with the invalid text.
        field: &'static str,
    },
    /// The policy byte is unknown.
    #[error("failed to decode credentials: unknown policy {byte}")]
    UnknownPolicy {
        /// The unrecognized value.
        byte: u8,
    },
}

impl From<Missing> for CredentialsError {
    fn from(missing: Missing) -> Self {
        Self::Truncated { field: missing.0 }
    }
}

impl Genesis {
    /// Returns the credentials for members, which exclude the seed and the authority's secret key.
    #[must_use]
    pub fn credentials(&self) -> Credentials {
        Credentials::new(self)
    }
}

impl Credentials {
    /// Derives the credentials of a mesh.
    #[must_use]
    pub fn new(genesis: &Genesis) -> Self {
        Self {
            mesh_name: genesis.mesh_name().to_owned(),
            mesh_id: genesis.mesh_id(),
            formation_secret: genesis.formation_secret(),
            authority_public_key: genesis.authority_public_key(),
            policy: genesis.policy(),
        }
    }

    /// Returns the mesh's name.
    #[must_use]
    pub fn mesh_name(&self) -> &str {
        &self.mesh_name
    }

    /// Returns the mesh ID: eight bytes of text, normally hexadecimal.
    #[must_use]
    pub fn mesh_id(&self) -> &str {
        &self.mesh_id
    }

    /// Returns the secret that every member shares.
    #[must_use]
    pub fn formation_secret(&self) -> &Zeroizing<[u8; 32]> {
        &self.formation_secret
    }

    /// Returns the key against which certificates verify.
    #[must_use]
    pub fn authority_public_key(&self) -> [u8; 32] {
        self.authority_public_key
    }

    /// Returns the mesh's admission policy.
    #[must_use]
    pub fn policy(&self) -> Policy {
        self.policy
    }

    /// Returns the encoded form that is distributed to members. Secret.
    #[must_use]
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        let name_bytes = u16::try_from(self.mesh_name.len())
            .expect("genesis limits names, and decode reads a 16-bit length");
        let mut encoded = Zeroizing::new(Vec::with_capacity(FIXED_BYTES + self.mesh_name.len()));
        encoded.extend_from_slice(&name_bytes.to_le_bytes());
        encoded.extend_from_slice(self.mesh_name.as_bytes());
        encoded.extend_from_slice(self.mesh_id.as_bytes());
        encoded.extend_from_slice(self.formation_secret.as_slice());
        encoded.extend_from_slice(&self.authority_public_key);
        encoded.push(self.policy.byte());
        encoded
    }

    /// Decodes credentials. Trailing bytes are ignored, as in peat-mesh.
    ///
    /// # Errors
    /// The input is not valid credentials.
    pub fn decode(input: &[u8]) -> Result<Self, CredentialsError> {
        if input.len() < FIXED_BYTES {
            return Err(CredentialsError::TooShort { bytes: input.len() });
        }
        let mut reader = Reader::new(input);
        let name_bytes = usize::from(reader.u16_le("name length")?);
        let mesh_name = reader.take(name_bytes, "mesh name")?;
        let mesh_id = reader.take(MESH_ID_BYTES, "mesh id")?;
        let formation_secret = Zeroizing::new(reader.array("formation secret")?);
        let authority_public_key = reader.array("authority public key")?;
        let policy_byte = reader.u8("policy")?;
        Ok(Self {
            mesh_name: text(mesh_name, "mesh name")?,
            mesh_id: text(mesh_id, "mesh id")?,
            formation_secret,
            authority_public_key,
            policy: Policy::from_byte(policy_byte)
                .ok_or(CredentialsError::UnknownPolicy { byte: policy_byte })?,
        })
    }
}

fn text(bytes: &[u8], field: &'static str) -> Result<String, CredentialsError> {
    Ok(str::from_utf8(bytes).map_err(|_| CredentialsError::NotUtf8 { field })?.to_owned())
}

impl fmt::Debug for Credentials {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Credentials")
            .field("mesh_name", &self.mesh_name)
            .field("mesh_id", &self.mesh_id)
            .field("policy", &self.policy)
            .finish_non_exhaustive()
    }
}
