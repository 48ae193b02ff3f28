//! API types for organizations and their quotas.

use peat_gateway_state::command::QuotaChanges;
use peat_gateway_state::record::{Organization, OrganizationQuotas};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An organization: a tenant whose data is not visible to other organizations.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct OrganizationView {
    /// The organization's ID, chosen at creation and never changed.
    pub org_id: String,
    /// The organization's display name.
    pub display_name: String,
    /// The organization's resource quotas.
    pub quotas: QuotasView,
    /// Unix time in ms at which the organization was created.
    pub created_at: u64,
    /// The organization's revision, also sent as `ETag`, for `If-Match`.
    pub revision: u64,
    /// The principal that wrote this revision; null for a revision from before cluster version 7.
    pub changed_by: Option<String>,
    /// Unix time in ms at which this revision was written; null for a revision from before cluster
    /// version 7.
    pub changed_at: Option<u64>,
    /// What the request would do. Returned only by a dry run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effects: Option<Vec<crate::Effect>>,
}

/// The quotas that limit an organization's resources.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct QuotasView {
    /// The maximum number of formations.
    pub max_formations: u32,
    /// The maximum number of valid certificates in one formation.
    pub max_peers_per_formation: u32,
    /// The maximum number of documents in one formation, including deleted ones.
    pub max_documents_per_formation: u32,
    /// The maximum number of sinks.
    pub max_cdc_sinks: u32,
    /// The maximum number of enrollments in one hour.
    pub max_enrollments_per_hour: u32,
    /// The maximum size of the undelivered journal in bytes. At the limit, acknowledgments to devices
    /// are delayed.
    pub max_journal_bytes: u64,
}

impl From<Organization> for OrganizationView {
    fn from(organization: Organization) -> Self {
        let OrganizationQuotas {
            max_formations,
            max_peers_per_formation,
            max_documents_per_formation,
            max_cdc_sinks,
            max_enrollments_per_hour,
            max_journal_bytes,
        } = organization.quotas;
        Self {
            org_id: organization.org_id.as_str().to_owned(),
            display_name: organization.display_name,
            quotas: QuotasView {
                max_formations,
                max_peers_per_formation,
                max_documents_per_formation,
                max_cdc_sinks,
                max_enrollments_per_hour,
                max_journal_bytes,
            },
            created_at: organization.created_at,
            revision: organization.revision,
            changed_at: organization.changed.as_ref().map(|changed| changed.at),
            changed_by: organization.changed.map(|changed| changed.by),
            effects: None,
        }
    }
}

/// Quotas to set. An omitted quota keeps its value, or gets its default in a new organization.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct QuotasPatch {
    /// The maximum number of formations; default 10.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_formations: Option<u32>,
    /// The maximum number of valid certificates in one formation; default 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_peers_per_formation: Option<u32>,
    /// The maximum number of documents in one formation; default 10,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_documents_per_formation: Option<u32>,
    /// The maximum number of sinks; default 5.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_cdc_sinks: Option<u32>,
    /// The maximum number of enrollments in one hour; default 1000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_enrollments_per_hour: Option<u32>,
    /// The maximum size of the undelivered journal in bytes; default 4 GiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_journal_bytes: Option<u64>,
}

impl From<QuotasPatch> for QuotaChanges {
    fn from(patch: QuotasPatch) -> Self {
        Self {
            max_formations: patch.max_formations,
            max_peers_per_formation: patch.max_peers_per_formation,
            max_documents_per_formation: patch.max_documents_per_formation,
            max_cdc_sinks: patch.max_cdc_sinks,
            max_enrollments_per_hour: patch.max_enrollments_per_hour,
            max_journal_bytes: patch.max_journal_bytes,
        }
    }
}

/// A new organization.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewOrganization {
    /// The organization's ID: 1 to 128 letters, digits, `_` and `-`, beginning with a letter or
    /// digit.
    pub org_id: String,
    /// The organization's display name: 1 to 1024 bytes.
    pub display_name: String,
    /// The organization's resource quotas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quotas: Option<QuotasPatch>,
}

/// Changes to an organization. Omitted fields keep their values.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OrganizationPatch {
    /// The organization's display name: 1 to 1024 bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// The organization's resource quotas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quotas: Option<QuotasPatch>,
}
