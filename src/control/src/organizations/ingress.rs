//! The NATS ingress as operators see it, and the identity that its commands run with.

use std::sync::{Arc, OnceLock};

use peat_gateway_api_types::{IngressSelectionBody, IngressView};
use peat_gateway_state::command::{ChangeIngress, Idempotency, IngressChange};
use peat_gateway_state::ids::{Hash32, OrgId};
use peat_gateway_state::record::{IngressCommand, Role};
use peat_gateway_state::{Command, Outcome, ReadError, Reader, Space, query};

use crate::access::{Caller, Operation, Resource, authorize};
use crate::store::Store;
use crate::{Call, Error, Page, Reply, existing_organization, org_id, unexpected};

/// Reports on the NATS ingress, and manages its dead letters.
#[derive(Clone)]
pub struct Ingress {
    store: Store,
    role: Arc<OnceLock<Role>>,
}

impl Ingress {
    pub(crate) fn new(store: Store) -> Self {
        Self { store, role: Arc::default() }
    }

    /// Enables the ingress on this node, with the role that commands have in their organization.
    pub fn enable(&self, role: Role) {
        self.role.get_or_init(|| role);
    }

    /// Returns the context in which a queued command runs. It allows one write to take effect, and none once
    /// the command has left the queue.
    ///
    /// # Errors
    /// `internal` if the system has no random numbers.
    pub fn call(&self, org: &OrgId, id: u64) -> Result<Call, Error> {
        let caller = match self.role.get() {
            Some(role) => Caller::ingress(org, *role)?,
            None => Caller::Anonymous,
        };
        let key = format!("{org}/{id}");
        Ok(Call {
            caller,
            source: "nats".to_owned(),
            request_id: format!("ingress-{id}"),
            idempotency: Some(Idempotency { key, request_digest: Hash32::default() }),
            reason: None,
            consistency: peat_gateway_cluster::Consistency::default(),
        })
    }

    /// Returns the state of the ingress for an organization.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn get(&self, call: &Call, org: &str) -> Result<Reply<IngressView>, Error> {
        authorize(&call.caller, Operation::ReadIngress, Resource::Organization(org))?;
        let org = org_id(org)?;
        let snapshot = self.store.read(call).await?;
        existing_organization(&snapshot, &org)?;
        let reader = snapshot.reader();
        let role = self.role.get();
        let mut problems = Vec::new();
        if role.is_some() {
            // The cause may name servers and users of the platform.
            let sees_cause = call.caller.may(Operation::ReadDiagnostics, Resource::Platform);
            problems.extend(connection_problem(reader)?.map(|cause| {
                if sees_cause {
                    cause
                } else {
                    "commands are not being consumed; contact a platform administrator".into()
                }
            }));
            problems.extend(query::ingress_health(reader, Some(&org))?.and_then(|own| own.problem));
        }
        let value = IngressView {
            enabled: role.is_some(),
            role: role.map(|role| role.name().to_owned()),
            problems,
            queued: query::count_ingress_commands(reader, Space::IngressQueue, Some(&org))?,
            dead_letters: query::count_ingress_commands(
                reader,
                Space::IngressDeadLetter,
                Some(&org),
            )?,
            evicted: query::ingress_cursor(reader, &org)?.evicted,
        };
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Lists an organization's dead letters, oldest first, starting after the ID `after`.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn dead_letters(
        &self,
        call: &Call,
        org: &str,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Reply<Page<IngressCommand>>, Error> {
        let access = (call, Operation::ReadIngress);
        let page = (after, limit);
        self.store.page_of_organization(access, org, page, query::ingress_dead_letters).await
    }

    /// Queues dead letters again, and returns their number. They run with the ingress's role, not the caller's.
    ///
    /// # Errors
    /// `not_found`, `organization_not_found`, `invalid_body`.
    pub async fn replay(
        &self,
        call: &Call,
        org: &str,
        selection: IngressSelectionBody,
    ) -> Result<Reply<u64>, Error> {
        authorize(&call.caller, Operation::ChangeIngress, Resource::Organization(org))?;
        self.change(call, org, IngressChange::Replay(selected(selection)?)).await
    }

    /// Deletes dead letters, and returns their number.
    ///
    /// # Errors
    /// Same as [`Ingress::replay`].
    pub async fn discard(
        &self,
        call: &Call,
        org: &str,
        selection: IngressSelectionBody,
    ) -> Result<Reply<u64>, Error> {
        authorize(&call.caller, Operation::ChangeIngress, Resource::Organization(org))?;
        self.change(call, org, IngressChange::Discard(selected(selection)?)).await
    }

    /// Drops what the gateway remembers from one or all of an organization's identity providers: their keys,
    /// and the sessions that hold their users' claims. Returns the number of providers.
    ///
    /// # Errors
    /// `not_found`, `organization_not_found`.
    pub async fn refresh_providers(
        &self,
        call: &Call,
        org: &str,
        id: Option<String>,
    ) -> Result<Reply<u64>, Error> {
        authorize(&call.caller, Operation::ChangeProvider, Resource::Organization(org))?;
        self.change(call, org, IngressChange::RefreshProviders(id)).await
    }

    async fn change(
        &self,
        call: &Call,
        org: &str,
        change: IngressChange,
    ) -> Result<Reply<u64>, Error> {
        let command = Command::ChangeIngress(ChangeIngress { org_id: org_id(org)?, change });
        let reply = self.store.propose(call, command).await?;
        match reply.value {
            Outcome::DeadLetters(value) | Outcome::Refreshed(value) => {
                Ok(Reply { value, index: reply.index })
            }
            other => Err(unexpected(&other)),
        }
    }
}

/// Returns why the current leader doesn't consume commands, or `None` if it does.
///
/// # Errors
/// The state can't be read.
pub fn connection_problem(reader: &dyn Reader) -> Result<Option<String>, ReadError> {
    let epoch = query::epoch(reader)?.map(|current| current.epoch.0);
    Ok(match query::ingress_health(reader, None)? {
        Some(health) if Some(health.epoch) == epoch => health.problem,
        _ => Some(
            "the leader has not connected to NATS yet; check that every node has PEAT_INGRESS_NATS_URL"
                .to_owned(),
        ),
    })
}

/// Returns the selected ID, or `None` for all dead letters.
fn selected(selection: IngressSelectionBody) -> Result<Option<u64>, Error> {
    if selection.id.is_some() == selection.all {
        let detail = "select dead letters with either `id` or `\"all\": true`";
        return Err(Error::field("invalid_body", "/id", detail));
    }
    Ok(selection.id)
}
