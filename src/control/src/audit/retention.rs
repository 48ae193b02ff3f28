//! Reads and changes how long an audit chain's entries are kept.

use peat_gateway_api_types::AuditRetentionView;
use peat_gateway_state::command::{Command, SetAuditRetention};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::{Reader, query};

use super::{Audit, readable_chain};
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Reply, org_id};

impl Audit {
    /// Returns a chain's retention, and what it has removed.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn retention(
        &self,
        call: &Call,
        org: Option<&str>,
    ) -> Result<Reply<AuditRetentionView>, Error> {
        let (snapshot, chain) = readable_chain(&self.store, call, org, None).await?;
        Ok(Reply { value: view(snapshot.reader(), chain.org.as_ref())?, index: snapshot.index() })
    }

    /// Sets the age at which a chain's entries are removed. With `None`, no further entry is.
    ///
    /// # Errors
    /// `not_found`, `invalid_settings`, `version_not_enabled`, and `approval_required` if the two-person rule is enabled
    /// and the age is shorter than the current one.
    pub async fn set_retention(
        &self,
        call: &Call,
        org: Option<&str>,
        max_age_ms: Option<u64>,
    ) -> Result<Reply<AuditRetentionView>, Error> {
        authorize(
            &call.caller,
            Operation::ForwardAudit,
            org.map_or(Resource::Platform, Resource::Organization),
        )?;
        let org = org.map(org_id).transpose()?;
        if let Some(org) = &org
            && max_age_ms.is_some()
        {
            // The oldest entries go first, and those of a deleted organization with this ID aren't this one's to remove.
            let snapshot = self.store.read_linearizable(0).await?;
            let first = query::audit_floor(snapshot.reader(), Some(org))?.number + 1;
            if query::first_own_entry(snapshot.reader(), org)?.is_some_and(|own| own > first) {
                authorize(&call.caller, Operation::ForwardAudit, Resource::Platform)?;
            }
        }
        let command = Command::SetAuditRetention(SetAuditRetention::new(org.clone(), max_age_ms));
        let index = self.store.propose(call, command).await?.index;
        Ok(Reply {
            value: view(self.store.read_since(index).await?.reader(), org.as_ref())?,
            index,
        })
    }
}

fn view(reader: &dyn Reader, chain: Option<&OrgId>) -> Result<AuditRetentionView, Error> {
    let floor = query::audit_floor(reader, chain)?;
    let mut view = AuditRetentionView::default();
    view.max_age_ms = query::audit_retention(reader, chain)?;
    view.removed_through = floor.number;
    view.removed_hash = (floor.number > 0).then(|| floor.hash.to_string());
    Ok(view)
}
