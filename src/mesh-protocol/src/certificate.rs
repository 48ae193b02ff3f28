//! Mesh certificates: a device's identity and permissions, signed by an issuer.
//!
//! ```text
//!   32 subject key │ u8 + mesh id │ u8 + node id │ u8 tier │ u8 permissions │
//!   u64 LE issued (ms) │ u64 LE expires (ms, 0: never) │ 32 issuer key │ 64 signature of all before
//! ```
//!
//! Verifying a certificate proves only that it was signed by its stated issuer, which may be anyone. A
//! [`crate::bundle::CertificateBundle`] decides whether that issuer is trusted.

use std::fmt;
use std::ops::BitOr;
use std::str::FromStr;

use peat_gateway_crypto::ed25519;
use peat_gateway_crypto::ed25519::KeyPair;

use crate::reader::{Missing, Reader};

/// Maximum length of a certificate's mesh ID and node ID, in bytes. The length is one byte on the wire.
pub const ID_BYTES_MAX: usize = u8::MAX as usize;

/// Size of an encoded certificate in bytes, excluding its two IDs.
const FIXED_BYTES: usize = 148;

/// A device's level in the mesh hierarchy.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
#[repr(u8)]
pub enum Tier {
    /// The highest tier, for headquarters.
    Enterprise = 0,
    /// Between headquarters and the field.
    Regional = 1,
    /// A device in the field with subordinate devices.
    Tactical = 2,
    /// A device without subordinate devices.
    Edge = 3,
}

impl Tier {
    /// Returns the byte on the wire.
    #[must_use]
    pub fn byte(self) -> u8 {
        self as u8
    }

    /// Returns the tier for a wire byte, or `None` if it is unknown.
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

/// The text is not a tier name.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("invalid tier {0:?}: expected enterprise, regional, tactical or edge")]
pub struct UnknownTier(pub String);

impl FromStr for Tier {
    type Err = UnknownTier;

    /// Parses a tier name, ignoring case and surrounding whitespace.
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

/// A device's permissions, as a bit set. Unknown bits are preserved.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub struct Permissions(u8);

impl Permissions {
    /// Relay other devices' writes.
    pub const RELAY: Self = Self(0x01);
    /// The device may send emergency messages.
    pub const EMERGENCY: Self = Self(0x02);
    /// Issue certificates to others.
    pub const ENROLL: Self = Self(0x04);
    /// Administer the mesh.
    pub const ADMIN: Self = Self(0x80);
    /// The permissions of an ordinary device: relay and emergency.
    pub const STANDARD: Self = Self(0x03);
    /// The permissions of the authority's own certificate: all defined bits.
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

    /// Whether these permissions include all of `others`.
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

/// A certificate's claims about a device.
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
    /// Unix time in ms from which the certificate is valid.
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

/// A certificate could not be issued, decoded or verified.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum CertificateError {
    /// An ID is too long for the wire format.
    #[error(
        "failed to issue certificate: the {field} has {bytes} bytes, but the limit is {ID_BYTES_MAX}; \
         choose a shorter one"
    )]
    IdTooLong {
        /// The name of the field that is too long.
        field: &'static str,
        /// The length of the rejected ID.
        bytes: usize,
    },
    /// The input is shorter than the minimum length.
    #[error("failed to decode certificate: got {bytes} bytes, expected at least {FIXED_BYTES}")]
    TooShort {
        /// The length of the input.
        bytes: usize,
    },
    /// The input is truncated.
    #[error("failed to decode certificate: truncated {field}")]
    Truncated {
        /// The name of the truncated field.
        field: &'static str,
    },
    /// An ID is not UTF-8.
    #[error("failed to decode certificate: the {field} is not UTF-8")]
    NotUtf8 {
        /// The name of the field with the invalid text.
        field: &'static str,
    },
    /// The tier byte is unknown.
    #[error("failed to decode certificate: unknown tier {byte}")]
    UnknownTier {
        /// The unrecognized value.
        byte: u8,
    },
    /// The signature doesn't match the claims and the issuer's key.
    #[error("failed to verify certificate: invalid issuer signature; do not trust it")]
    BadSignature,
}

impl From<Missing> for CertificateError {
    fn from(missing: Missing) -> Self {
        Self::Truncated { field: missing.0 }
    }
}

impl MeshCertificate {
    /// Issues a certificate by signing the claims with the issuer's key.
    ///
    /// # Errors
    /// An ID is longer than [`ID_BYTES_MAX`] bytes.
    pub fn issue(claims: Claims, issuer: &KeyPair) -> Result<Self, CertificateError> {
        check_id(&claims.mesh_id, "mesh id")?;
        check_id(&claims.node_id, "node id")?;
        let issuer_key = issuer.public_key();
        let mut certificate = Self { claims, issuer_key, signature: [0; 64] };
        certificate.signature = issuer.sign(&certificate.signed_bytes());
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

    /// Whether the certificate is self-signed, like the certificate of a mesh's authority.
    #[must_use]
    pub fn is_root(&self) -> bool {
        self.claims.subject_key == self.issuer_key
    }

    /// Whether the certificate is valid at this time. The issue time is inclusive and the expiry exclusive.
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
    /// The signature is invalid, or the issuer's key is a weak key for which anyone can sign.
    pub fn verify(&self) -> Result<(), CertificateError> {
        verify(&self.issuer_key, &self.signed_bytes(), &self.signature)
            .ok_or(CertificateError::BadSignature)
    }

    /// Returns the wire form.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut encoded = self.signed_bytes();
        encoded.extend_from_slice(&self.signature);
        encoded
    }

    /// Decodes the wire form without verifying the signature. Trailing bytes are ignored, as in
    /// peat-mesh.
    ///
    /// # Errors
    /// The input is not a valid certificate.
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

/// Appends a length-prefixed ID.
pub(crate) fn put_id(output: &mut Vec<u8>, id: &str) {
    let bytes = u8::try_from(id.len())
        .expect("callers limit IDs to 255 bytes, and decoding reads an 8-bit length");
    output.push(bytes);
    output.extend_from_slice(id.as_bytes());
}

/// Whether the owner of an Ed25519 key signed the message.
#[must_use]
pub fn signed_by(key: &[u8; 32], message: &[u8], signature: &[u8; 64]) -> bool {
    verify(key, message, signature).is_some()
}

/// Verifies a signature. Keys of small order are rejected, because with such a key one signature is valid
/// for many messages.
pub(crate) fn verify(key: &[u8; 32], message: &[u8], signature: &[u8; 64]) -> Option<()> {
    ed25519::verify(key, message, signature).then_some(())
}
