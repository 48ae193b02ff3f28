//! Checkpoints: signed statements of an audit chain's head. Without them, a hash chain could be rewritten
//! starting at any entry.

use minicbor::{Decode, Encode};

use super::{AuditDetail, AuditHead};
use crate::ids::{Hash32, PublicKey};

/// A signed head. It is stored as the details of an entry of the chain that was signed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Checkpoint {
    /// The newest entry that the signature covers.
    #[n(0)]
    pub head: AuditHead,
    /// Unix time in ms by the signing node's clock.
    #[n(1)]
    pub signed_at: u64,
    /// The cluster's Ed25519 checkpoint signing key.
    #[n(2)]
    pub public_key: PublicKey,
    /// The signature of [`Checkpoint::statement`], hexadecimal.
    #[n(3)]
    pub signature: String,
}

impl Checkpoint {
    /// Returns the text to sign for the chain with this name.
    pub fn statement(chain: &str, head: AuditHead, signed_at: u64) -> String {
        format!(
            "peat-gateway audit checkpoint v1\n{chain}\n{}\n{}\n{signed_at}",
            head.number, head.hash
        )
    }

    /// Returns the details of the checkpoint's entry.
    pub fn details(&self) -> Vec<AuditDetail> {
        vec![
            AuditDetail::new("through", self.head.number),
            AuditDetail::new("head", self.head.hash),
            AuditDetail::new("signed_at", self.signed_at),
            AuditDetail::new("public_key", self.public_key),
            AuditDetail::new("signature", &self.signature),
        ]
    }

    /// Reads a checkpoint from an entry's details; `None` for any other entry.
    pub fn of(entry: &super::AuditEntry) -> Option<Self> {
        let number = |name| entry.detail(name)?.parse().ok();
        let bytes = |name| PublicKey::from_hex(entry.detail(name)?);
        Some(Self {
            head: AuditHead { number: number("through")?, hash: Hash32(bytes("head")?.0) },
            signed_at: number("signed_at")?,
            public_key: bytes("public_key")?,
            signature: entry.detail("signature")?.to_owned(),
        })
    }
}
