//! API types for organizations and their quotas.

use peat_gateway_state::command::QuotaChanges;
use peat_gateway_state::record::{Organization, OrganizationQuotas};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An organization: a tenant whose data is not visible to other organizations.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrganizationView {
    /// The organization's ID, chosen at creation and never changed.
    pub(crate) org_id: String,
    /// The organization's display name.
    pub(crate) display_name: String,
    /// The organization's resource quotas.
    pub(crate) quotas: QuotasView,
    /// Unix time in ms at which the organization was created.
    pub(crate) created_at: u64,
    /// The organization's revision, also sent as `ETag`, for `If-Match`.
    pub(crate) revision: u64,
    /// The principal that wrote this revision; null for a revision from before cluster version 7.
    pub(crate) changed_by: Option<String>,
    /// Unix time in ms at which this revision was written; null for a revision from before cluster
    /// version 7.
    pub(crate) changed_at: Option<u64>,
}

/// The quotas that limit an organization's resources.
#[derive(Serialize, ToSchema)]
pub(crate) struct QuotasView {
    /// The maximum number of formations.
    pub(crate) max_formations: u32,
    /// The maximum number of valid certificates in one formation.
    pub(crate) max_peers_per_formation: u32,
    /// The maximum number of documents in one formation, including deleted ones.
    pub(crate) max_documents_per_formation: u32,
    /// The maximum number of sinks.
    pub(crate) max_cdc_sinks: u32,
    /// The maximum number of enrollments in one hour.
    pub(crate) max_enrollments_per_hour: u32,
    /// The maximum size of the undelivered journal in bytes. At the limit, acknowledgments to devices
    /// are delayed.
    pub(crate) max_journal_bytes: u64,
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
        }
    }
}

/// Quotas to set. An omitted quota keeps its value, or gets its default in a new organization.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct QuotasPatch {
    /// The maximum number of formations; default 10.
    pub(crate) max_formations: Option<u32>,
    /// The maximum number of valid certificates in one formation; default 100.
    pub(crate) max_peers_per_formation: Option<u32>,
    /// The maximum number of documents in one formation; default 10,000.
    pub(crate) max_documents_per_formation: Option<u32>,
    /// The maximum number of sinks; default 5.
    pub(crate) max_cdc_sinks: Option<u32>,
    /// The maximum number of enrollments in one hour; default 1000.
    pub(crate) max_enrollments_per_hour: Option<u32>,
    /// The maximum size of the undelivered journal in bytes; default 4 GiB.
    pub(crate) max_journal_bytes: Option<u64>,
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
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewOrganization {
    /// The organization's ID: 1 to 128 letters, digits, `_` and `-`, beginning with a letter or
    /// digit.
    pub(crate) org_id: String,
    /// The organization's display name: 1 to 1024 bytes.
    pub(crate) display_name: String,
    /// The organization's resource quotas.
    pub(crate) quotas: Option<QuotasPatch>,
}

/// Changes to an organization. Omitted fields keep their values.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct OrganizationPatch {
    /// The organization's display name: 1 to 1024 bytes.
    pub(crate) display_name: Option<String>,
    /// The organization's resource quotas.
    pub(crate) quotas: Option<QuotasPatch>,
}
