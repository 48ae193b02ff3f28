//! Authorizes and audits reads of the events that a sink has recently delivered.

use peat_gateway_api_types::RecentEvents;
use peat_gateway_cdc::{RecentError, recent_events};
use peat_gateway_state::audit_text::AuditTarget;
use peat_gateway_state::record::AuditAction;
use peat_gateway_state::{Reader, query};

use super::encryption::StoredSink;
use super::{Sinks, existing_sink, sink_id};
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Reply, org_id, seal_domain};

impl Sinks {
    /// Returns the latest events of the journal that a sink has delivered, with its filter and redaction applied.
    ///
    /// # Errors
    /// `not_found`; `key_provider_unavailable` if the sink hashes fields.
    pub async fn recent_events(
        &self,
        call: &Call,
        org: &str,
        sink: &str,
    ) -> Result<Reply<RecentEvents>, Error> {
        authorize(&call.caller, Operation::ReadSink, Resource::Organization(org))?;
        authorize(&call.caller, Operation::ReadDocument, Resource::Organization(org))?;
        let org = org_id(org)?;
        let id = sink_id(sink)?;
        let snapshot = self.store.read(call).await?;
        let sink = existing_sink(&snapshot, &org, &id)?;
        // With the sink as the target, every visit to its page would bury the changes in its audit log.
        let target = AuditTarget::with_note(&format!("journal/{org}"), format!("sink {id}"));
        let action = AuditAction::ReadDocument;
        self.access_log.record(call, snapshot.reader(), Some(&org), action, target)?;
        // Only a hash needs a secret, so the other sinks don't depend on the key provider.
        let hashes = sink.redaction.as_ref().is_some_and(|fields| !fields.hash.is_empty());
        let sealed = query::sink_credentials(snapshot.reader(), &org, &id)?.filter(|_| hashes);
        let stored = StoredSink { sink, sealed, seal_domain: seal_domain(&snapshot)? };
        let credentials = self.decrypt(&stored).await?.unwrap_or_default();
        let read = move |reader: &dyn Reader| {
            recent_events(reader, &stored.sink, &credentials).map_err(|error| match error {
                RecentError::Read(error) => error.into(),
                RecentError::Invalid(invalid) => Error::internal(invalid),
            })
        };
        snapshot.read_long(read).await
    }
}
