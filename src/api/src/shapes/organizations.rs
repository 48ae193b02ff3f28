//! The JSON of organisations and their quotas.

use peat_gateway_state::command::QuotaChanges;
use peat_gateway_state::record::{Organization, OrganizationQuotas};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An organisation: a tenant whose data no other organisation sees.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrganizationView {
    /// The organisation's id, chosen at creation and never changed.
    pub(crate) org_id: String,
    /// The organisation's name as people see it.
    pub(crate) display_name: String,
    /// Limits on what the organisation may hold.
    pub(crate) quotas: QuotasView,
    /// Unix time in ms at which the organisation was created.
    pub(crate) created_at: u64,
    /// The organisation's revision, also sent as `ETag`, for `If-Match`.
    pub(crate) revision: u64,
    /// The principal that wrote this revision; null for one from before cluster version 7.
    pub(crate) changed_by: Option<String>,
    /// Unix time in ms at which this revision was written; null for a revision from before cluster
    /// version 7.
    pub(crate) changed_at: Option<u64>,
}

/// The quotas that limit an organisation's resources.
#[derive(Serialize, ToSchema)]
pub(crate) struct QuotasView {
    /// The maximum number of formations.
    pub(crate) max_formations: u32,
    /// The maximum number of valid certificates in one formation.
    pub(crate) max_peers_per_formation: u32,
    /// The maximum number of documents in one formation, deleted ones included.
    pub(crate) max_documents_per_formation: u32,
    /// The maximum number of sinks.
    pub(crate) max_cdc_sinks: u32,
    /// The maximum number of enrolments in one hour.
    pub(crate) max_enrollments_per_hour: u32,
    /// The maximum size of the undelivered journal in bytes. At the limit, mesh nodes wait for
    /// their confirmations.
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

/// Quotas to set. An omitted quota keeps its value, or gets its default in a new organisation.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct QuotasPatch {
    /// The maximum number of formations; default 10.
    pub(crate) max_formations: Option<u32>,
    /// The maximum number of valid certificates in one formation; default 100.
    pub(crate) max_peers_per_formation: Option<u32>,
    /// The maximum number of documents in one formation; default 10 000.
    pub(crate) max_documents_per_formation: Option<u32>,
    /// The maximum number of sinks; default 5.
    pub(crate) max_cdc_sinks: Option<u32>,
    /// The maximum number of enrolments in one hour; default 1000.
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

/// A new organisation.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewOrganization {
    /// The organisation's id: 1 to 128 letters, digits, `_` and `-`, beginning with a letter or
    /// digit.
    pub(crate) org_id: String,
    /// The organisation's name as people see it: 1 to 1024 bytes.
    pub(crate) display_name: String,
    /// Limits on what the organisation may hold.
    pub(crate) quotas: Option<QuotasPatch>,
}

/// Changes to an organisation. Omitted fields keep their values.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct OrganizationPatch {
    /// The organisation's name as people see it: 1 to 1024 bytes.
    pub(crate) display_name: Option<String>,
    /// Limits on what the organisation may hold.
    pub(crate) quotas: Option<QuotasPatch>,
}
