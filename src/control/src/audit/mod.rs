//! Searches, exports, verifies, signs and forwards the audit log.
//!
//! Every operation identifies a chain by its organization ID, or by `None` for the cluster's chain.

pub mod accesses;
pub mod admission;
pub(crate) mod checkpoints;
pub mod forwarder;
pub mod forwarding;
pub mod search;

use peat_gateway_api_types::audit::entry::AuditEntryView;
use peat_gateway_state::command::{Idempotency, RecordRefusals, RefusalRecord};
use peat_gateway_state::ids::{Hash32, OrgId};
use peat_gateway_state::query::{self, AuditVerdict};
use peat_gateway_state::record::{AuditHead, AuditMark, Checkpoint};
use peat_gateway_state::{Actor, Command, Envelope};
use sha2::{Digest, Sha256};

use super::access::{Caller, Operation, Resource, authorize};
use super::{Call, Error, Reply, Service, Snapshot, org_id};

/// The part of a chain that a caller may read.
#[derive(Clone, Debug)]
pub struct Chain {
    /// The chain's organization. `None` for the cluster.
    pub org: Option<OrgId>,
    /// Entries before this number belong to a deleted organization with the same ID.
    pub first: u64,
    /// The newest entry.
    pub head: AuditHead,
}

impl Service {
    /// Returns one entry.
    pub async fn audit_entry(
        &self,
        call: &Call,
        org: Option<&str>,
        number: u64,
    ) -> Result<Reply<AuditEntryView>, Error> {
        let (snapshot, Chain { org, first, .. }) = self.chain(call, org, None).await?;
        let entry = query::audit_entry(snapshot.reader(), org.as_ref(), number)?
            .filter(|_| number >= first);
        let entry = entry.ok_or_else(|| Error::not_found("audit entry", &number.to_string()))?;
        Ok(Reply { value: AuditEntryView::of(org.as_ref(), entry), index: snapshot.index() })
    }

    /// Returns a chain's bounds and its newest checkpoint.
    pub async fn audit_status(
        &self,
        call: &Call,
        org: Option<&str>,
    ) -> Result<Reply<(Chain, Option<Checkpoint>)>, Error> {
        let (snapshot, chain) = self.chain(call, org, None).await?;
        let newest =
            query::marked_entry(snapshot.reader(), chain.org.as_ref(), AuditMark::Checkpoint)?;
        let checkpoint = newest
            .filter(|entry| entry.number >= chain.first)
            .and_then(|entry| Checkpoint::of(&entry));
        Ok(Reply { value: (chain, checkpoint), index: snapshot.index() })
    }

    /// Verifies a chain from its first entry to its head.
    pub async fn verify_audit(
        &self,
        call: &Call,
        org: Option<&str>,
    ) -> Result<Reply<AuditVerdict>, Error> {
        let (snapshot, chain) = self.chain(call, org, None).await?;
        snapshot.read_long(move |reader| Ok(query::verify_audit(reader, chain.org.as_ref())?)).await
    }

    /// Writes up to 256 rejection records to the audit log. Idempotent for the same `batch`.
    ///
    /// # Errors
    /// The errors common to all writes.
    pub async fn record_refusals(
        &self,
        batch: &str,
        refusals: Vec<RefusalRecord>,
    ) -> Result<(), Error> {
        self.record_once(batch, Command::RecordRefusals(RecordRefusals { refusals })).await
    }

    async fn record_once(&self, batch: &str, command: Command) -> Result<(), Error> {
        let request_digest = Hash32(Sha256::digest(batch.as_bytes()).into());
        let idempotency = Idempotency { key: batch.to_owned(), request_digest };
        let envelope = Envelope::new(self.own_actor(), command).with_idempotency(Some(idempotency));
        self.propose_envelope(&envelope).await.map(drop)
    }

    /// Returns the actor that represents this node in the audit log.
    fn own_actor(&self) -> Actor {
        Actor {
            principal: format!("node:{}", self.cluster.node_id()),
            source: String::new(),
            request_id: String::new(),
            method: None,
        }
    }

    /// Authorizes reading a chain or, if `app` is set, only the entries for that formation.
    ///
    /// A chain outlives its organization. Only platform auditors can read a deleted organization's entries.
    async fn chain(
        &self,
        call: &Call,
        org: Option<&str>,
        app: Option<&str>,
    ) -> Result<(Snapshot, Chain), Error> {
        authorize_reading(&call.caller, org, app)?;
        let org = org.map(org_id).transpose()?;
        let snapshot = self.read(call).await?;
        let head = query::audit_head(snapshot.reader(), org.as_ref())?;
        let mut first = 1;
        if let Some(org) = &org {
            let readable = match call.caller.may(Operation::ReadAudit, Resource::Platform) {
                true => (head.number > 0).then_some(1),
                false => query::founding_entry(snapshot.reader(), org)?.map(|entry| entry.number),
            };
            first = readable.ok_or_else(|| Error::not_found("organization", org.as_str()))?;
        }
        Ok((snapshot, Chain { org, first, head }))
    }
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
