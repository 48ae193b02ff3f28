//! Certificates of a mesh: a device's identity and rights, signed by an issuer.
//!
//! ```text
//!   32 subject key │ u8 + mesh id │ u8 + node id │ u8 tier │ u8 permissions │
//!   u64 LE issued (ms) │ u64 LE expires (ms, 0: never) │ 32 issuer key │ 64 signature of all before
//! ```
//!
//! A certificate that verifies was signed by the issuer that it names, which may be anyone. Whether
//! that issuer may speak for the mesh is decided by a [`crate::bundle::CertificateBundle`].

use std::fmt;
use std::ops::BitOr;
use std::str::FromStr;

use ed25519_dalek::{Signature, Signer as _, SigningKey, VerifyingKey};

use crate::reader::{Missing, Reader};

/// Longest mesh id and longest node id of a certificate, in bytes; longer ones are refused. Their
/// length is one byte on the wire.
pub const ID_BYTES_MAX: usize = u8::MAX as usize;

/// Bytes of an encoded certificate besides its two ids.
const FIXED_BYTES: usize = 148;

/// Where in the hierarchy a device stands.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
#[repr(u8)]
pub enum Tier {
    /// The highest tier, for headquarters.
    Enterprise = 0,
    /// Between headquarters and the field.
    Regional = 1,
    /// A node in the field with subordinate nodes.
    Tactical = 2,
    /// A device without subordinate nodes.
    Edge = 3,
}

impl Tier {
    /// Returns the byte on the wire.
    #[must_use]
    pub fn byte(self) -> u8 {
        self as u8
    }

    /// Returns the tier with this byte on the wire, or none if there is none.
    #[must_use]
    pub fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::Enterprise),
            1 => Some(Self::Regional),
            2 => Some(Self::Tactical),
            3 => Some(Self::Edge),
            _ => None,
        }
    }
}

impl fmt::Display for Tier {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Enterprise => "Enterprise",
            Self::Regional => "Regional",
            Self::Tactical => "Tactical",
            Self::Edge => "Edge",
        })
    }
}

/// The text names no tier.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("read a tier: {0:?} is none of enterprise, regional, tactical, edge")]
pub struct UnknownTier(pub String);

impl FromStr for Tier {
    type Err = UnknownTier;

    /// Reads a name; case and surrounding space do not matter.
    fn from_str(text: &str) -> Result<Self, UnknownTier> {
        match text.trim().to_ascii_lowercase().as_str() {
            "enterprise" => Ok(Self::Enterprise),
            "regional" => Ok(Self::Regional),
            "tactical" => Ok(Self::Tactical),
            "edge" => Ok(Self::Edge),
            _ => Err(UnknownTier(text.to_owned())),
        }
    }
}

/// What a device may do: a set of bits. Bits without a name are kept as they are.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub struct Permissions(u8);

impl Permissions {
    /// Relay other nodes' writes.
    pub const RELAY: Self = Self(0x01);
    /// The device may send emergency messages.
    pub const EMERGENCY: Self = Self(0x02);
    /// Issue certificates to others.
    pub const ENROLL: Self = Self(0x04);
    /// Administer the mesh.
    pub const ADMIN: Self = Self(0x80);
    /// What an ordinary device gets: relay and emergency.
    pub const STANDARD: Self = Self(0x03);
    /// What the authority's own certificate has: everything that has a name.
    pub const AUTHORITY: Self = Self(0x87);

    /// Returns the byte on the wire.
    #[must_use]
    pub const fn bits(self) -> u8 {
        self.0
    }

    /// Returns the permissions with this byte on the wire.
    #[must_use]
    pub const fn from_bits(bits: u8) -> Self {
        Self(bits)
    }

    /// Whether all of `others` are among these.
    #[must_use]
    pub const fn contains(self, others: Self) -> bool {
        self.0 & others.0 == others.0
    }
}

impl BitOr for Permissions {
    type Output = Self;

    fn bitor(self, others: Self) -> Self {
        Self(self.0 | others.0)
    }
}

/// What a certificate says of a device.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Claims {
    /// The device's Ed25519 public key.
    pub subject_key: [u8; 32],
    /// The mesh that the device belongs to; at most [`ID_BYTES_MAX`] bytes.
    pub mesh_id: String,
    /// The device's name; at most [`ID_BYTES_MAX`] bytes, may be empty.
    pub node_id: String,
    /// The device's level in the mesh's hierarchy.
    pub tier: Tier,
    /// What the device may do in the mesh.
    pub permissions: Permissions,
    /// From when on this holds, in milliseconds since 1970.
    pub issued_at_ms: u64,
    /// Unix time in ms from which the certificate is invalid; 0 is never.
    pub expires_at_ms: u64,
}

/// Claims, and the signature of an issuer. Not secret.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct MeshCertificate {
    claims: Claims,
    issuer_key: [u8; 32],
    signature: [u8; 64],
}

/// A certificate could not be made, read or verified.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum CertificateError {
    /// An id is too long to be carried.
    #[error(
        "issue a certificate: its {field} has {bytes} bytes, at most {ID_BYTES_MAX} are allowed; \
         choose a shorter one"
    )]
    IdTooLong {
        /// The name of the field that is too long.
        field: &'static str,
        /// The length of the refused id.
        bytes: usize,
    },
    /// The input is shorter than any certificate.
    #[error(
        "decode a certificate: {bytes} bytes are fewer than the {FIXED_BYTES} of the shortest one"
    )]
    TooShort {
        /// How many bytes there were.
        bytes: usize,
    },
    /// The input ends inside a field.
    #[error("decode a certificate: it ends inside its {field}")]
    Truncated {
        /// The name of the field that was cut short.
        field: &'static str,
    },
    /// An id is not UTF-8.
    #[error("decode a certificate: its {field} is not UTF-8")]
    NotUtf8 {
        /// The name of the field with the invalid text.
        field: &'static str,
    },
    /// The tier byte is unknown.
    #[error("decode a certificate: {byte} is not a tier")]
    UnknownTier {
        /// The value that names no tier.
        byte: u8,
    },
    /// The signature is not the named issuer's signature of these claims.
    #[error("verify a certificate: its signature is not that of its issuer; do not trust it")]
    BadSignature,
}

impl From<Missing> for CertificateError {
    fn from(missing: Missing) -> Self {
        Self::Truncated { field: missing.0 }
    }
}

impl MeshCertificate {
    /// Makes a certificate by signing claims with the issuer's key.
    ///
    /// # Errors
    /// An id has more than [`ID_BYTES_MAX`] bytes: choose another.
    pub fn issue(claims: Claims, issuer: &SigningKey) -> Result<Self, CertificateError> {
        check_id(&claims.mesh_id, "mesh id")?;
        check_id(&claims.node_id, "node id")?;
        let issuer_key = issuer.verifying_key().to_bytes();
        let mut certificate = Self { claims, issuer_key, signature: [0; 64] };
        certificate.signature = issuer.sign(&certificate.signed_bytes()).to_bytes();
        Ok(certificate)
    }

    /// Returns the claims, without checking their signature.
    #[must_use]
    pub fn claims(&self) -> &Claims {
        &self.claims
    }

    /// Returns the public key of the issuer.
    #[must_use]
    pub fn issuer_key(&self) -> [u8; 32] {
        self.issuer_key
    }

    /// Whether the certificate was issued by its own subject, as the certificate of a mesh's
    /// authority is.
    #[must_use]
    pub fn is_root(&self) -> bool {
        self.claims.subject_key == self.issuer_key
    }

    /// Whether the certificate is valid at this time: from its issue on, up to but excluding its
    /// expiry.
    #[must_use]
    pub fn valid_at(&self, now_ms: u64) -> bool {
        now_ms >= self.claims.issued_at_ms && self.time_remaining_ms(now_ms) > 0
    }

    /// Returns the milliseconds until the certificate expires; `u64::MAX` if it never does.
    #[must_use]
    pub fn time_remaining_ms(&self, now_ms: u64) -> u64 {
        match self.claims.expires_at_ms {
            0 => u64::MAX,
            expires_at_ms => expires_at_ms.saturating_sub(now_ms),
        }
    }

    /// Checks the signature of the named issuer, but not whether the issuer is trusted.
    ///
    /// # Errors
    /// The signature is wrong, or the issuer's key is a weak one for which anybody can sign.
    pub fn verify(&self) -> Result<(), CertificateError> {
        verify(&self.issuer_key, &self.signed_bytes(), &self.signature)
            .ok_or(CertificateError::BadSignature)
    }

    /// Returns the form that travels.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut encoded = self.signed_bytes();
        encoded.extend_from_slice(&self.signature);
        encoded
    }

    /// Decodes the wire form without verifying the signature. Trailing bytes are ignored, as in
    /// published libraries.
    ///
    /// # Errors
    /// The input is not a certificate: nothing can be done with it.
    pub fn decode(input: &[u8]) -> Result<Self, CertificateError> {
        if input.len() < FIXED_BYTES {
            return Err(CertificateError::TooShort { bytes: input.len() });
        }
        let mut reader = Reader::new(input);
        let subject_key = reader.array("subject key")?;
        let mesh_id = read_id(&mut reader, "mesh id")?;
        let node_id = read_id(&mut reader, "node id")?;
        let tier_byte = reader.u8("tier")?;
        let claims = Claims {
            subject_key,
            mesh_id,
            node_id,
            tier: Tier::from_byte(tier_byte)
                .ok_or(CertificateError::UnknownTier { byte: tier_byte })?,
            permissions: Permissions::from_bits(reader.u8("permissions")?),
            issued_at_ms: reader.u64_le("time of issue")?,
            expires_at_ms: reader.u64_le("expiry")?,
        };
        let issuer_key = reader.array("issuer key")?;
        Ok(Self { claims, issuer_key, signature: reader.array("signature")? })
    }

    /// Returns the bytes that the signature covers: all fields before the signature.
    fn signed_bytes(&self) -> Vec<u8> {
        let claims = &self.claims;
        let id_bytes = claims.mesh_id.len() + claims.node_id.len();
        let mut signed = Vec::with_capacity(FIXED_BYTES + id_bytes);
        signed.extend_from_slice(&claims.subject_key);
        put_id(&mut signed, &claims.mesh_id);
        put_id(&mut signed, &claims.node_id);
        signed.push(claims.tier.byte());
        signed.push(claims.permissions.bits());
        signed.extend_from_slice(&claims.issued_at_ms.to_le_bytes());
        signed.extend_from_slice(&claims.expires_at_ms.to_le_bytes());
        signed.extend_from_slice(&self.issuer_key);
        signed
    }
}

fn check_id(id: &str, field: &'static str) -> Result<(), CertificateError> {
    if id.len() > ID_BYTES_MAX {
        return Err(CertificateError::IdTooLong { field, bytes: id.len() });
    }
    Ok(())
}

fn read_id(reader: &mut Reader<'_>, field: &'static str) -> Result<String, CertificateError> {
    let bytes = usize::from(reader.u8(field)?);
    let id = str::from_utf8(reader.take(bytes, field)?);
    Ok(id.map_err(|_| CertificateError::NotUtf8 { field })?.to_owned())
}

/// Appends an id after its length.
pub(crate) fn put_id(output: &mut Vec<u8>, id: &str) {
    let bytes = u8::try_from(id.len()).expect(
        "whoever builds a message limits ids to 255 bytes, and decoding reads an 8-bit length",
    );
    output.push(bytes);
    output.extend_from_slice(id.as_bytes());
}

/// Whether the owner of an Ed25519 key signed the message.
#[must_use]
pub fn signed_by(key: &[u8; 32], message: &[u8], signature: &[u8; 64]) -> bool {
    verify(key, message, signature).is_some()
}

/// Whether the key's owner signed the message. Keys of small order are refused: with such a key,
/// one signature fits many messages.
pub(crate) fn verify(key: &[u8; 32], message: &[u8], signature: &[u8; 64]) -> Option<()> {
    let key = VerifyingKey::from_bytes(key).ok()?;
    key.verify_strict(message, &Signature::from_bytes(signature)).ok()
}
