//! What is remembered about records that were imported from the single-node gateway (ADR 0056).

use minicbor::{Decode, Encode};

use super::{AuditAction, AuditEntry};
use crate::hash::sha256;
use crate::ids::{Hash32, OrgId, TokenId};

/// Number of bytes of a hash that make up an imported token's ID.
const TOKEN_ID_BYTES: usize = 12;

/// An organization in an old store, and the ID that it has in this cluster.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImportSource {
    /// The organization's ID in this cluster.
    #[n(0)]
    pub org_id: OrgId,
    /// The organization's creation time in the old store, in Unix ms. It distinguishes organizations that have the
    /// same ID in two stores.
    #[n(1)]
    pub created_at: u64,
}

/// Identifies a record of an [`ImportSource`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[expect(missing_docs, reason = "each variant holds the ID of the record that it is named after")]
pub enum ImportKey {
    #[n(0)]
    Organization,
    /// The mesh ID, which a formation doesn't share with an earlier one of the same name.
    #[n(1)]
    Formation(#[n(0)] String),
    #[n(2)]
    Token(#[n(0)] String),
    #[n(3)]
    Provider(#[n(0)] String),
    #[n(4)]
    Rule(#[n(0)] String),
    #[n(5)]
    Sink(#[n(0)] String),
    #[n(6)]
    AuditEntry(#[n(0)] String),
}

/// Records that a record was imported. It outlives the record, so that a repeated import doesn't undo a deletion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ImportMark {
    /// Unix time of the first import, in ms.
    #[n(0)]
    pub imported_at: u64,
    /// The hash of the fields that the old gateway can change, for organizations and providers.
    #[n(1)]
    pub digest: Option<Hash32>,
    /// A token's state in the old store at its latest import.
    #[n(2)]
    pub usage: Option<TokenUsage>,
}

/// The part of a token that changes after its creation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct TokenUsage {
    /// The number of enrollments.
    #[n(0)]
    pub uses: u32,
    /// Whether the token is revoked.
    #[n(1)]
    pub revoked: bool,
}

impl TokenUsage {
    /// Whether the token was used or revoked since it was in the state `earlier`.
    pub fn is_ahead_of(self, earlier: Self) -> bool {
        self.uses > earlier.uses || (self.revoked && !earlier.revoked)
    }
}

/// Returns the hash of the secret in a token of the single-node gateway: `peat_` and 32 hexadecimal digits. Returns
/// `None` for any other text.
pub fn imported_token_hash(token: &str) -> Option<Hash32> {
    let secret = token.strip_prefix("peat_")?.as_bytes();
    (secret.len() == 32 && secret.iter().all(u8::is_ascii_hexdigit)).then(|| sha256([secret]))
}

/// Returns the public ID of an imported token. The old gateway used the secret itself as the ID.
pub fn imported_token_id(secret_hash: &Hash32) -> TokenId {
    let mut id = sha256([b"imported token".as_slice(), &secret_hash.0]).to_string();
    id.truncate(2 * TOKEN_ID_BYTES);
    TokenId::from_trusted(id)
}

impl AuditEntry {
    /// The name of the detail that holds the time of an entry's import, in Unix ms.
    pub const IMPORTED_AT: &'static str = "imported_at";

    /// Returns when the entry was appended to its chain, in Unix ms. This never decreases along a chain, unlike
    /// `time`, which is the original time for an imported entry.
    pub fn appended_at(&self) -> u64 {
        let imported_at = self.detail(Self::IMPORTED_AT).and_then(|text| text.parse().ok());
        imported_at.filter(|_| self.action == AuditAction::ImportedEnrollment).unwrap_or(self.time)
    }
}
