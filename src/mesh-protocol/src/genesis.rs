//! The genesis of a mesh: the seed from which all of its secrets are derived.
//!
//! ```text
//!   u16 LE name length │ name │ 32 seed │ 32 authority secret │ u64 LE created (ms) │ u8 policy
//! ```
//!
//! The authority key is normally derived from the seed, but may come from an external source such as a
//! hardware module. Decoding therefore always uses the stored key.
//!
//! A mesh that was started from a shared key has no seed to derive its secret from. Its genesis
//! ends with `"PGSK" │ u16 LE length │ shared key`, which is this gateway's extension. A second
//! such trailer holds the key of [`Genesis::earlier`].

use std::fmt;

use peat_gateway_crypto::ed25519::KeyPair;
use zeroize::Zeroizing;

use crate::certificate::{CertificateError, Claims, MeshCertificate, Permissions, Tier};
use crate::derive::derive;
use crate::formation_key::secret_of;
use crate::policy::Policy;
use crate::reader::{Missing, Reader};

/// Maximum length of a name that [`Genesis::create`] accepts, in bytes. The wire format allows 65535, but
/// names appear in certificates, logs and file names.
pub const MESH_NAME_BYTES_MAX: usize = 128;

/// Size of an encoded genesis in bytes, excluding its name.
const FIXED_BYTES: usize = 75;
/// Marks a shared key after the fields that peat-mesh defines.
const SHARED_KEY_MARK: [u8; 4] = *b"PGSK";
/// Maximum length of a shared key, in bytes.
pub const SHARED_KEY_BYTES_MAX: usize = 1024;

/// The genesis of a mesh. Whoever holds it controls the mesh. `Debug` omits all secrets.
#[derive(Clone)]
pub struct Genesis {
    mesh_name: String,
    mesh_seed: Zeroizing<[u8; 32]>,
    authority: KeyPair,
    created_at_ms: u64,
    policy: Policy,
    shared_key: Option<Zeroizing<Vec<u8>>>,
    /// Set only together with `shared_key`.
    earlier_key: Option<Zeroizing<Vec<u8>>>,
}

/// A genesis could not be created or decoded.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum GenesisError {
    /// The name is too long.
    #[error(
        "failed to create genesis: the mesh name has {bytes} bytes, but the limit is \
         {MESH_NAME_BYTES_MAX}; choose a shorter name"
    )]
    NameTooLong {
        /// The length of the rejected name.
        bytes: usize,
    },
    /// The name has a control character.
    #[error("failed to create genesis: the mesh name contains a control character; remove it")]
    NameNotPrintable,
    /// The input is shorter than the minimum length.
    #[error("failed to decode genesis: got {bytes} bytes, expected at least {FIXED_BYTES}")]
    TooShort {
        /// The length of the input.
        bytes: usize,
    },
    /// The input is truncated.
    #[error("failed to decode genesis: truncated {field}")]
    Truncated {
        /// The name of the truncated field.
        field: &'static str,
    },
    /// The name is not UTF-8.
    #[error("failed to decode genesis: the mesh name is not UTF-8")]
    NameNotUtf8,
    /// The policy byte is unknown.
    #[error("failed to decode genesis: unknown policy {byte}")]
    UnknownPolicy {
        /// The unrecognized value.
        byte: u8,
    },
}

/// A shared key is empty or over [`SHARED_KEY_BYTES_MAX`].
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error(
    "the shared key has {0} bytes; it must have 1 to {SHARED_KEY_BYTES_MAX}, and usually has 32"
)]
pub struct SharedKeyLengthError(pub usize);

impl From<Missing> for GenesisError {
    fn from(missing: Missing) -> Self {
        Self::Truncated { field: missing.0 }
    }
}

impl Genesis {
    /// Creates the genesis of a new mesh from 32 random bytes, from which its authority key is derived.
    ///
    /// # Errors
    /// The name is longer than [`MESH_NAME_BYTES_MAX`] bytes or contains a control character.
    pub fn create(
        mesh_name: &str,
        policy: Policy,
        created_at_ms: u64,
        seed: Zeroizing<[u8; 32]>,
    ) -> Result<Self, GenesisError> {
        if mesh_name.len() > MESH_NAME_BYTES_MAX {
            return Err(GenesisError::NameTooLong { bytes: mesh_name.len() });
        }
        if mesh_name.chars().any(char::is_control) {
            return Err(GenesisError::NameNotPrintable);
        }
        // No salt: two meshes with one seed and different names share their authority key.
        let authority =
            KeyPair::from_seed(&derive(&[], seed.as_slice(), b"peat-mesh:authority-keypair"));
        let mesh_name = mesh_name.to_owned();
        Ok(Self {
            mesh_name,
            mesh_seed: seed,
            authority,
            created_at_ms,
            policy,
            shared_key: None,
            earlier_key: None,
        })
    }

    /// Uses the key that an existing mesh's devices share, instead of deriving a secret from the seed.
    ///
    /// # Errors
    /// The key is empty or too long.
    pub fn with_shared_key(self, key: Zeroizing<Vec<u8>>) -> Result<Self, SharedKeyLengthError> {
        if !(1..=SHARED_KEY_BYTES_MAX).contains(&key.len()) {
            return Err(SharedKeyLengthError(key.len()));
        }
        Ok(Self { shared_key: Some(key), ..self })
    }

    /// Also keeps the shared key of an earlier genesis of this mesh, which some devices still have.
    #[must_use]
    pub fn with_earlier(self, earlier: &Self) -> Self {
        Self {
            shared_key: Some(self.shared_key()),
            earlier_key: Some(earlier.shared_key()),
            ..self
        }
    }

    /// Returns this genesis with the shared key that [`Self::with_earlier`] has kept.
    #[must_use]
    pub fn earlier(&self) -> Option<Self> {
        let key = self.earlier_key.clone()?;
        Some(Self { shared_key: Some(key), earlier_key: None, ..self.clone() })
    }

    /// Replaces the key that signs certificates.
    #[must_use]
    pub fn with_authority(self, authority: KeyPair) -> Self {
        Self { authority, ..self }
    }

    /// Returns the mesh's name.
    #[must_use]
    pub fn mesh_name(&self) -> &str {
        &self.mesh_name
    }

    /// Returns the seed. Secret.
    #[must_use]
    pub fn mesh_seed(&self) -> &Zeroizing<[u8; 32]> {
        &self.mesh_seed
    }

    /// Returns the key that signs certificates. Secret.
    #[must_use]
    pub fn authority(&self) -> &KeyPair {
        &self.authority
    }

    /// Returns when the mesh was created, in Unix ms.
    #[must_use]
    pub fn created_at_ms(&self) -> u64 {
        self.created_at_ms
    }

    /// Returns the mesh's admission policy.
    #[must_use]
    pub fn policy(&self) -> Policy {
        self.policy
    }

    /// Returns the mesh ID: eight uppercase hexadecimal digits.
    #[must_use]
    pub fn mesh_id(&self) -> String {
        let okm = self.derive_named(b"peat-mesh:mesh-id");
        hex::encode_upper(okm.first_chunk::<4>().expect("the output has 32 bytes"))
    }

    /// Returns the secret that every member shares.
    #[must_use]
    pub fn formation_secret(&self) -> Zeroizing<[u8; 32]> {
        match &self.shared_key {
            Some(key) => secret_of(key),
            None => self.derive_named(b"peat-mesh:formation-secret"),
        }
    }

    /// Returns the key that devices are configured with, from which endpoint IDs are derived. It
    /// equals the formation secret unless it was given and doesn't have 32 bytes. Secret.
    #[must_use]
    pub fn shared_key(&self) -> Zeroizing<Vec<u8>> {
        self.shared_key.clone().unwrap_or_else(|| Zeroizing::new(self.formation_secret().to_vec()))
    }

    /// Returns the public key of the authority that signs certificates.
    #[must_use]
    pub fn authority_public_key(&self) -> [u8; 32] {
        self.authority.public_key()
    }

    /// Issues a certificate of this mesh, signed by its authority. `expires_at_ms` 0 means never.
    ///
    /// # Errors
    /// `node_id` is longer than [`crate::certificate::ID_BYTES_MAX`] bytes.
    pub fn issue_certificate(
        &self,
        subject_key: [u8; 32],
        node_id: &str,
        tier: Tier,
        permissions: Permissions,
        issued_at_ms: u64,
        expires_at_ms: u64,
    ) -> Result<MeshCertificate, CertificateError> {
        let claims = Claims {
            subject_key,
            mesh_id: self.mesh_id(),
            node_id: node_id.to_owned(),
            tier,
            permissions,
            issued_at_ms,
            expires_at_ms,
        };
        MeshCertificate::issue(claims, &self.authority)
    }

    /// Issues the authority's self-signed certificate, which never expires.
    ///
    /// # Errors
    /// As [`Self::issue_certificate`].
    pub fn root_certificate(
        &self,
        node_id: &str,
        issued_at_ms: u64,
    ) -> Result<MeshCertificate, CertificateError> {
        let authority = self.authority_public_key();
        let tier = Tier::Enterprise;
        let permissions = Permissions::AUTHORITY;
        self.issue_certificate(authority, node_id, tier, permissions, issued_at_ms, 0)
    }

    /// Returns the stored form. Secret.
    #[must_use]
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        let name_bytes = u16::try_from(self.mesh_name.len())
            .expect("create limits names to 128 bytes and decode reads a 16-bit length");
        // A reallocation would leave a copy of the secrets behind.
        let keys = self.shared_key.iter().chain(&self.earlier_key);
        let trailers: usize = keys.clone().map(|key| SHARED_KEY_MARK.len() + 2 + key.len()).sum();
        let capacity = FIXED_BYTES + self.mesh_name.len() + trailers;
        let mut encoded = Zeroizing::new(Vec::with_capacity(capacity));
        encoded.extend_from_slice(&name_bytes.to_le_bytes());
        encoded.extend_from_slice(self.mesh_name.as_bytes());
        encoded.extend_from_slice(self.mesh_seed.as_slice());
        encoded.extend_from_slice(self.authority.seed());
        encoded.extend_from_slice(&self.created_at_ms.to_le_bytes());
        encoded.push(self.policy.byte());
        for key in keys {
            let length = u16::try_from(key.len()).expect("a shared key's length fits in 16 bits");
            encoded.extend_from_slice(&SHARED_KEY_MARK);
            encoded.extend_from_slice(&length.to_le_bytes());
            encoded.extend_from_slice(key);
        }
        encoded
    }

    /// Reads the stored form. Trailing bytes other than a shared key are ignored, as in peat-mesh.
    ///
    /// # Errors
    /// The input is not a valid genesis.
    pub fn decode(input: &[u8]) -> Result<Self, GenesisError> {
        if input.len() < FIXED_BYTES {
            return Err(GenesisError::TooShort { bytes: input.len() });
        }
        let mut reader = Reader::new(input);
        let name_bytes = usize::from(reader.u16_le("name length")?);
        let mesh_name = reader.take(name_bytes, "mesh name")?;
        let mesh_seed = Zeroizing::new(reader.array("mesh seed")?);
        let authority_secret = Zeroizing::new(reader.array("authority secret")?);
        let created_at_ms = reader.u64_le("creation time")?;
        let policy_byte = reader.u8("policy")?;
        let shared_key = read_trailer(&mut reader)?;
        let earlier_key = if shared_key.is_some() { read_trailer(&mut reader)? } else { None };
        Ok(Self {
            shared_key,
            earlier_key,
            mesh_name: str::from_utf8(mesh_name).map_err(|_| GenesisError::NameNotUtf8)?.to_owned(),
            mesh_seed,
            authority: KeyPair::from_seed(&authority_secret),
            created_at_ms,
            policy: Policy::from_byte(policy_byte)
                .ok_or(GenesisError::UnknownPolicy { byte: policy_byte })?,
        })
    }

    /// Derives with the mesh's name as salt.
    fn derive_named(&self, info: &[u8]) -> Zeroizing<[u8; 32]> {
        derive(self.mesh_name.as_bytes(), self.mesh_seed.as_slice(), info)
    }
}

/// Reads a shared key, if one follows.
fn read_trailer(reader: &mut Reader<'_>) -> Result<Option<Zeroizing<Vec<u8>>>, GenesisError> {
    if !reader.array("shared key mark").is_ok_and(|mark| mark == SHARED_KEY_MARK) {
        return Ok(None);
    }
    let length = usize::from(reader.u16_le("shared key length")?);
    Ok(Some(Zeroizing::new(reader.take(length, "shared key")?.to_vec())))
}

impl fmt::Debug for Genesis {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Genesis")
            .field("mesh_name", &self.mesh_name)
            .field("mesh_id", &self.mesh_id())
            .field("created_at_ms", &self.created_at_ms)
            .field("policy", &self.policy)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn create(name: &str) -> Result<Genesis, GenesisError> {
        Genesis::create(name, Policy::Open, 1, Zeroizing::new([0x42; 32]))
    }

    #[test]
    fn long_or_unprintable_names_are_rejected() {
        assert!(create(&"n".repeat(MESH_NAME_BYTES_MAX)).is_ok());
        let longer = "n".repeat(MESH_NAME_BYTES_MAX + 1);
        assert_eq!(create(&longer).unwrap_err(), GenesisError::NameTooLong { bytes: 129 });
        assert_eq!(create("a\nb").unwrap_err(), GenesisError::NameNotPrintable);
    }

    #[test]
    fn shared_key_survives_encoding_and_authenticates_like_a_device() {
        use base64::Engine as _;

        use crate::formation_key::FormationKey;

        for length in [1, 16, 32, SHARED_KEY_BYTES_MAX] {
            let key = Zeroizing::new(vec![7; length]);
            let encoded = create("a").unwrap().with_shared_key(key.clone()).unwrap().encode();
            let genesis = Genesis::decode(&encoded).unwrap();
            assert_eq!(genesis.shared_key(), key);
            let ours = FormationKey::from_secret("a", &genesis.formation_secret()).unwrap();
            let configured = base64::engine::general_purpose::STANDARD.encode(&*key);
            let device = FormationKey::from_base64("a", &configured).unwrap();
            assert!(ours.verify(&[1; 32], &device.respond(&[1; 32])));
            assert!(Genesis::decode(&encoded[..encoded.len() - 1]).is_err());
        }
        for length in [0, SHARED_KEY_BYTES_MAX + 1] {
            assert!(create("a").unwrap().with_shared_key(vec![7; length].into()).is_err());
        }
    }

    #[test]
    fn debug_shows_no_secret() {
        let genesis = create("ALPHA").unwrap();
        let text = format!("{genesis:?} {:?}", genesis.credentials());
        for secret in [
            hex::encode(genesis.mesh_seed().as_slice()),
            hex::encode(genesis.formation_secret().as_slice()),
            hex::encode(genesis.authority().seed()),
            "66, 66".to_owned(),
        ] {
            assert!(!text.contains(&secret), "{text}");
        }
    }
}
