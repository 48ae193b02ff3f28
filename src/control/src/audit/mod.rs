//! Searches, exports, verifies, signs and forwards the audit log.
//!
//! Every operation identifies a chain by its organization ID, or by `None` for the cluster's chain.

pub mod accesses;
pub mod admission;
pub(crate) mod checkpoints;
pub mod cleanup;
mod filter;
pub mod forwarder;
pub mod forwarding;
mod forwarding_update;
mod retention;
pub mod search;

use peat_gateway_api_types::audit::entry::AuditEntryView;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query::{self, AuditVerdict};
use peat_gateway_state::record::{AuditHead, AuditMark, Checkpoint};

use self::accesses::AccessLog;
pub use self::checkpoints::Checkpoints;
use crate::access::{Authenticator, Caller, Operation, Resource, authorize};
use crate::store::Store;
use crate::{Call, Error, Reply, Snapshot, org_id};

/// The part of a chain that a caller may read.
#[derive(Clone, Debug)]
pub struct Chain {
    /// The chain's organization. `None` for the cluster.
    pub org: Option<OrgId>,
    /// Entries before this number have been removed, or belong to a deleted organization with the same ID.
    pub first: u64,
    /// The newest entry.
    pub head: AuditHead,
}

/// Reads, searches, exports and verifies audit chains.
#[derive(Clone)]
pub struct Audit {
    store: Store,
    authenticator: Authenticator,
    access_log: AccessLog,
}

impl Audit {
    pub(crate) fn new(store: Store, authenticator: Authenticator, access_log: AccessLog) -> Self {
        Self { store, authenticator, access_log }
    }

    /// Returns one entry.
    pub async fn get(
        &self,
        call: &Call,
        org: Option<&str>,
        number: u64,
    ) -> Result<Reply<AuditEntryView>, Error> {
        let (snapshot, Chain { org, first, .. }) =
            readable_chain(&self.store, call, org, None).await?;
        let entry = query::audit_entry(snapshot.reader(), org.as_ref(), number)?
            .filter(|_| number >= first);
        let entry = entry.ok_or_else(|| Error::not_found("audit entry", &number.to_string()))?;
        Ok(Reply {
            value: AuditEntryView::from_entry(org.as_ref(), entry),
            index: snapshot.index(),
        })
    }

    /// Returns a chain's bounds and its newest checkpoint.
    pub async fn status(
        &self,
        call: &Call,
        org: Option<&str>,
    ) -> Result<Reply<(Chain, Option<Checkpoint>)>, Error> {
        let (snapshot, chain) = readable_chain(&self.store, call, org, None).await?;
        let newest =
            query::marked_entry(snapshot.reader(), chain.org.as_ref(), AuditMark::Checkpoint)?;
        let checkpoint = newest
            .filter(|entry| entry.number >= chain.first)
            .and_then(|entry| Checkpoint::of(&entry));
        Ok(Reply { value: (chain, checkpoint), index: snapshot.index() })
    }

    /// Verifies a chain from its first entry to its head.
    pub async fn verify(
        &self,
        call: &Call,
        org: Option<&str>,
    ) -> Result<Reply<AuditVerdict>, Error> {
        let (snapshot, chain) = readable_chain(&self.store, call, org, None).await?;
        snapshot.read_long(move |reader| Ok(query::verify_audit(reader, chain.org.as_ref())?)).await
    }
}

/// Authorizes reading a chain or, if `app` is set, only the entries for that formation.
///
/// A chain outlives its organization. Only platform auditors can read a deleted organization's entries.
async fn readable_chain(
    store: &Store,
    call: &Call,
    org: Option<&str>,
    app: Option<&str>,
) -> Result<(Snapshot, Chain), Error> {
    authorize_reading(&call.caller, org, app)?;
    let org = org.map(org_id).transpose()?;
    let snapshot = store.read(call).await?;
    let head = query::audit_head(snapshot.reader(), org.as_ref())?;
    let mut first = query::audit_floor(snapshot.reader(), org.as_ref())?.number + 1;
    if let Some(org) = &org {
        let readable = if call.caller.may(Operation::ReadAudit, Resource::Platform) {
            (head.number > 0).then_some(first)
        } else {
            query::first_own_entry(snapshot.reader(), org)?
        };
        first = readable.ok_or_else(|| Error::not_found("organization", org.as_str()))?;
    }
    Ok((snapshot, Chain { org, first, head }))
}

fn authorize_reading(caller: &Caller, org: Option<&str>, app: Option<&str>) -> Result<(), Error> {
    match (org, app) {
        (None, _) => authorize(caller, Operation::ReadClusterAudit, Resource::Platform),
        (Some(org), None) => authorize(caller, Operation::ReadAudit, Resource::Organization(org)),
        (Some(org), Some(app)) => {
            authorize(caller, Operation::ReadAudit, Resource::Formation(org, app))
        }
    }
}
