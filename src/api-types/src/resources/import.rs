//! API types for importing the store of the single-node gateway.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{Policy, QuotasPatch, SecretText, SinkType, TierName};

/// Maximum number of records in an [`ImportBatch`]; a larger batch is rejected.
pub const IMPORT_RECORDS_MAX: usize = 256;

/// Records of one organization of the single-node gateway. Each record is imported at most once, so a batch can be
/// sent again.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportBatch {
    /// The organization's ID in this cluster.
    pub org_id: String,
    /// The organization's creation time in the old store, in Unix ms. It identifies the source of the records.
    pub source_created_at: u64,
    /// Whether to compute the results without changing anything.
    #[serde(default)]
    pub dry_run: bool,
    /// At most 256 records. An organization or formation must precede the records that belong to it.
    pub records: Vec<ImportRecord>,
}

/// One record of the single-node gateway.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the content of each variant is documented")]
pub enum ImportRecord {
    Organization(ImportedOrganization),
    Formation(ImportedFormation),
    Token(ImportedToken),
    Provider(ImportedProvider),
    Rule(ImportedRule),
    Sink(ImportedSink),
    AuditEntry(ImportedAuditEntry),
}

/// An organization to import.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportedOrganization {
    /// The organization's human-readable name.
    pub display_name: String,
    /// The organization's limits. They don't apply to the formations and sinks that are imported.
    pub quotas: QuotasPatch,
}

/// A formation to import. Its certificates are valid for 24 hours, as they were.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportedFormation {
    /// The formation's ID in this cluster.
    pub app_id: String,
    /// The mesh ID in the old store. The genesis must derive the same ID.
    pub mesh_id: String,
    /// The requirements that a device must meet to enroll.
    pub enrollment_policy: Policy,
    /// The genesis in base64: plaintext, or encrypted by the old gateway with a key that this cluster has.
    #[schema(value_type = String, write_only)]
    pub genesis: SecretText,
    /// Whether enrolled devices receive the formation secret.
    pub shares_secret: bool,
    /// Whether the formation uses the shared port.
    pub shared_port: bool,
}

/// An enrollment token to import. Its ID is derived from the hash.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportedToken {
    /// The formation's ID in this cluster.
    pub app_id: String,
    /// The mesh that the formation must have.
    pub mesh_id: String,
    /// SHA-256 of the 32 characters after `peat_`, in hexadecimal.
    pub secret_hash: String,
    /// A label that helps operators identify the token.
    pub label: String,
    /// Maximum number of enrollments; null is unlimited.
    pub max_uses: Option<u32>,
    /// The number of enrollments at the old gateway.
    pub uses: u32,
    /// Unix time in ms at which the token expires.
    pub expires_at: Option<u64>,
    /// Unix time of the creation, in ms.
    pub created_at: u64,
    /// Whether the token is revoked.
    pub revoked: bool,
}

/// An OpenID provider to import. It authenticates only devices.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportedProvider {
    /// The provider's ID.
    pub idp_id: String,
    /// The issuer, as it appears in the `iss` claim.
    pub issuer_url: String,
    /// The gateway's client ID at the provider, which also becomes the only accepted audience.
    pub client_id: String,
    /// The client secret. It is stored encrypted and never returned.
    #[schema(value_type = String, write_only)]
    pub client_secret: SecretText,
    /// Whether the provider's credentials are accepted.
    pub enabled: bool,
    /// Unix time of the creation in ms, for the audit log.
    pub created_at: u64,
}

/// An admission rule to import.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportedRule {
    /// The rule's ID, which orders rules of equal priority.
    pub rule_id: String,
    /// The claim that must equal, or contain, `claim_value`.
    pub claim_key: String,
    /// The value that `claim_key` must have.
    pub claim_value: String,
    /// The tier of admitted devices.
    pub tier: TierName,
    /// The permissions of admitted devices, as a sum of 1, 2, 4 and 8.
    pub permissions: u32,
    /// Lower numbers are evaluated first.
    pub priority: u32,
}

/// A sink to import. It is created paused.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportedSink {
    /// The sink's ID.
    pub sink_id: String,
    /// The kind of destination, with its settings.
    pub sink_type: SinkType,
    /// Unix time of the creation, in ms.
    pub created_at: u64,
}

/// An entry of the old gateway's enrollment log. Its texts must be at most 1,024 bytes in total.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportedAuditEntry {
    /// The entry's ID in the old store.
    pub audit_id: String,
    /// Unix time of the enrollment, in ms.
    pub timestamp_ms: u64,
    /// The formation, which may no longer exist.
    pub app_id: String,
    /// `none`, `token`, or the ID of the provider that authenticated the device.
    pub idp_id: String,
    /// Who enrolled. Must not contain a token's secret, because audit entries are never deleted.
    pub subject: String,
    /// What the old gateway decided.
    pub decision: ImportedDecision,
}

/// What the old gateway decided about an enrollment.
// The variants have structs of their own, because openapi-python-client drops those whose fields are inline.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub enum ImportedDecision {
    /// The device was admitted.
    Approved(ImportedDecisionApproved),
    /// The device was denied.
    Denied(ImportedDecisionDenied),
}

/// The device was admitted.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ImportedDecisionApproved {
    /// The device's tier.
    pub tier: TierName,
    /// The device's permissions, as recorded.
    pub permissions: u32,
}

/// The device was denied.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ImportedDecisionDenied {
    /// Why the device was denied.
    pub reason: String,
}

/// Maximum total size in bytes of the texts of an [`ImportedAuditEntry`].
pub const IMPORTED_ENTRY_BYTES_MAX: usize = 1024;

impl ImportedAuditEntry {
    /// Returns the total size of the entry's texts, in bytes.
    pub fn text_bytes(&self) -> usize {
        let reason = match &self.decision {
            ImportedDecision::Approved(_) => 0,
            ImportedDecision::Denied(denied) => denied.reason.len(),
        };
        self.audit_id.len() + self.app_id.len() + self.idp_id.len() + self.subject.len() + reason
    }
}

/// What happened to one record of a batch.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ImportResult {
    /// Whether the record was imported.
    pub status: ImportStatus,
    /// The error code of a rejected record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// Why the record was rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

/// Whether a record was imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ImportStatus {
    /// The record was imported by this request.
    Imported,
    /// The record was imported earlier, and was left as it is.
    AlreadyImported,
    /// The token was imported earlier. Its later uses or its revocation in the old store were added.
    Updated,
    /// The record was imported earlier and has since changed in the old store. The change was not applied.
    Outdated,
    /// The record was imported earlier and has since been deleted here. It was not created again.
    Deleted,
    /// The record was not imported.
    Rejected,
}
