//! Reports the size of an organization's document history, and sets its retention.

use peat_gateway_api_types::HistoryView;
use peat_gateway_auth::retention::check_retention;
use peat_gateway_state::command::SetHistoryRetention;
use peat_gateway_state::record::{HistoryRetention, Organization};
use peat_gateway_state::{Command, Outcome, Reader, query};

use crate::access::{Operation, Resource, authorize};
use crate::store::Store;
use crate::{Call, Error, Reply, org_id, unexpected};

/// Reports the size of document history, and sets its retention.
#[derive(Clone)]
pub struct History {
    store: Store,
}

impl History {
    pub(crate) fn new(store: Store) -> Self {
        Self { store }
    }

    /// Returns an organization's retention setting and the latest measurement of its history.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn get(&self, call: &Call, org: &str) -> Result<Reply<HistoryView>, Error> {
        authorize(&call.caller, Operation::ReadOrganization, Resource::Organization(org))?;
        let id = org_id(org)?;
        let snapshot = self.store.read(call).await?;
        let found = query::organization(snapshot.reader(), &id)?;
        let organization = found.ok_or_else(|| Error::not_found("organization", org))?;
        Ok(Reply { value: view(snapshot.reader(), &organization)?, index: snapshot.index() })
    }

    /// Replaces the retention setting. With `None`, no further history is deleted.
    ///
    /// # Errors
    /// `not_found`, `precondition_failed`, `implausible_value`, `invalid_settings`, `version_not_enabled`, and
    /// `approval_required` if the two-person rule is enabled and the setting is stricter than the current one.
    pub async fn set_retention(
        &self,
        call: &Call,
        org: &str,
        expected_revision: Option<u64>,
        retention: Option<HistoryRetention>,
    ) -> Result<Reply<HistoryView>, Error> {
        authorize(&call.caller, Operation::ChangeRetention, Resource::Organization(org))?;
        if let Some(retention) = retention {
            check_retention("", retention)?;
        }
        let command = SetHistoryRetention { org_id: org_id(org)?, expected_revision, retention };
        let reply = self.store.propose(call, Command::SetHistoryRetention(command)).await?;
        let Outcome::Organization(organization) = &reply.value else {
            return Err(unexpected(&reply.value));
        };
        // The write has succeeded, so the response doesn't wait for this node to apply it.
        let snapshot = self.store.read_local().await?;
        Ok(Reply { value: view(snapshot.reader(), organization)?, index: reply.index })
    }
}

fn view(reader: &dyn Reader, organization: &Organization) -> Result<HistoryView, Error> {
    Ok(HistoryView {
        retention: organization.history_retention.map(Into::into),
        usage: query::history_usage(reader, &organization.org_id)?.map(Into::into),
        revision: organization.revision,
    })
}
