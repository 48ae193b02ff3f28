//! Creates, reads, updates and deletes organizations.

pub mod deletions;
pub mod import;
pub mod ingress;
pub mod journal;
mod missing_parent;
pub mod moves;
pub mod removal;
pub mod usage;

use peat_gateway_api_types::OrganizationView;
use peat_gateway_auth::service::DryRun;
use peat_gateway_state::command::{
    CreateOrganization, DeleteOrganization, QuotaChanges, UpdateOrganization,
};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{Organization, OrganizationQuotas};
use peat_gateway_state::{Command, Outcome, query};

use crate::access::{Operation, Resource, authorize};
use crate::requests::unit_checks::check_quotas;
use crate::store::Store;
use crate::{Call, Error, Page, Reply, org_id, unexpected};

/// Creates, reads, updates and deletes organizations.
#[derive(Clone)]
pub struct Organizations {
    store: Store,
}

impl Organizations {
    pub(crate) fn new(store: Store) -> Self {
        Self { store }
    }

    /// Creates an organization. Omitted quotas take their default values.
    ///
    /// # Errors
    /// `invalid_org_id`, `invalid_display_name`, `implausible_value`, `already_exists`.
    pub async fn create(
        &self,
        call: &Call,
        id: &str,
        display_name: String,
        quotas: QuotaChanges,
    ) -> Result<Reply<Organization>, Error> {
        authorize(&call.caller, Operation::CreateOrganization, Resource::Platform)?;
        let org_id = OrgId::parse(id)
            .map_err(|invalid| Error::field("invalid_org_id", "/org_id", invalid.to_string()))?;
        check_quotas(&quotas)?;
        let quotas = with_defaults(quotas);
        let command = CreateOrganization { org_id, display_name, quotas };
        organization(self.store.propose(call, Command::CreateOrganization(command)).await?)
    }

    /// Lists the organizations visible to the caller, ordered by ID, starting after `after`.
    ///
    /// # Errors
    /// The errors common to all reads.
    pub async fn list(
        &self,
        call: &Call,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Reply<Page<Organization>>, Error> {
        let sees_all = authorize(&call.caller, Operation::ReadOrganization, Resource::Platform);
        let after = after.map(OrgId::from_trusted);
        let snapshot = self.store.read(call).await?;
        let found = match sees_all {
            Ok(()) => query::organizations(snapshot.reader(), after.as_ref(), limit + 1)?,
            Err(_) if call.caller.named().is_some() => {
                let own = call
                    .caller
                    .organizations()
                    .into_iter()
                    .filter(|org| Some(*org) > after.as_ref());
                let found =
                    own.filter_map(|org| query::organization(snapshot.reader(), org).transpose());
                found.take(limit + 1).collect::<Result<_, _>>()?
            }
            Err(error) => return Err(error),
        };
        Ok(Reply { value: Page::cut(found, limit), index: snapshot.index() })
    }

    /// Returns an organization.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn get(&self, call: &Call, org: &str) -> Result<Reply<Organization>, Error> {
        authorize(&call.caller, Operation::ReadOrganization, Resource::Organization(org))?;
        let id = org_id(org)?;
        let snapshot = self.store.read(call).await?;
        let found = query::organization(snapshot.reader(), &id)?;
        let value = found.ok_or_else(|| Error::not_found("organization", org))?;
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Updates an organization. A field that is `None` keeps its value.
    ///
    /// # Errors
    /// `not_found`, `precondition_failed`, `invalid_display_name`, `implausible_value`.
    pub async fn update(
        &self,
        call: &Call,
        org: &str,
        expected_revision: Option<u64>,
        display_name: Option<String>,
        quotas: QuotaChanges,
    ) -> Result<Reply<Organization>, Error> {
        let command = update(call, org, expected_revision, display_name, quotas)?;
        organization(self.store.propose(call, command).await?)
    }

    /// Returns an organization as [`Organizations::update`] would leave it, with the quotas that it would exhaust.
    ///
    /// # Errors
    /// As for the update.
    pub async fn preview_update(
        &self,
        call: &Call,
        org: &str,
        expected_revision: Option<u64>,
        display_name: Option<String>,
        quotas: QuotaChanges,
    ) -> Result<Reply<OrganizationView>, Error> {
        let command = update(call, org, expected_revision, display_name, quotas)?;
        let describe = |run: DryRun<'_>| {
            let Outcome::Organization(updated) = run.outcome else {
                return Err(unexpected(&run.outcome));
            };
            let stored = query::organization(run.before, &updated.org_id)?
                .ok_or_else(|| Error::not_found("organization", updated.org_id.as_str()))?;
            let effects = usage::exhausted_quotas(run.before, &stored, &updated)?;
            let unsaved = Organization { revision: stored.revision, ..updated };
            Ok(OrganizationView { effects: Some(effects), ..unsaved.into() })
        };
        self.store.dry_run(call, command, describe).await
    }

    /// Deletes an organization and all of its resources. Its audit chain is retained.
    ///
    /// # Errors
    /// `not_found`, `precondition_failed`.
    pub async fn delete(
        &self,
        call: &Call,
        org: &str,
        expected_revision: Option<u64>,
    ) -> Result<Reply<()>, Error> {
        authorize(&call.caller, Operation::DeleteOrganization, Resource::Organization(org))?;
        let command = DeleteOrganization { org_id: org_id(org)?, expected_revision };
        let reply = self.store.propose(call, Command::DeleteOrganization(command)).await?;
        Ok(reply.map(|_| ()))
    }
}

fn update(
    call: &Call,
    org: &str,
    expected_revision: Option<u64>,
    display_name: Option<String>,
    quotas: QuotaChanges,
) -> Result<Command, Error> {
    authorize(&call.caller, Operation::UpdateOrganization, Resource::Organization(org))?;
    if quotas != QuotaChanges::default() {
        authorize(&call.caller, Operation::ChangeQuotas, Resource::Organization(org))?;
    }
    check_quotas(&quotas)?;
    let command =
        UpdateOrganization { org_id: org_id(org)?, expected_revision, display_name, quotas };
    Ok(Command::UpdateOrganization(command))
}

fn organization(reply: Reply<Outcome>) -> Result<Reply<Organization>, Error> {
    match reply.value {
        Outcome::Organization(value) => Ok(Reply { value, index: reply.index }),
        other => Err(unexpected(&other)),
    }
}

pub(crate) fn with_defaults(given: QuotaChanges) -> OrganizationQuotas {
    let default = OrganizationQuotas::default();
    OrganizationQuotas {
        max_formations: given.max_formations.unwrap_or(default.max_formations),
        max_peers_per_formation: given
            .max_peers_per_formation
            .unwrap_or(default.max_peers_per_formation),
        max_documents_per_formation: given
            .max_documents_per_formation
            .unwrap_or(default.max_documents_per_formation),
        max_cdc_sinks: given.max_cdc_sinks.unwrap_or(default.max_cdc_sinks),
        max_enrollments_per_hour: given
            .max_enrollments_per_hour
            .unwrap_or(default.max_enrollments_per_hour),
        max_journal_bytes: given.max_journal_bytes.unwrap_or(default.max_journal_bytes),
    }
}
