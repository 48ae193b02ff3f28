//! Records when credentials were last used, without a write for each request.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::problems::{Diagnosis, Problem, ProblemKind};
use peat_gateway_state::command::{ChangeAccess, ChangeLifecycle};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::{Person, Role, RoleBinding};
use peat_gateway_state::{Actor, Envelope, query};

use super::{Authenticator, Caller, Credential, SignedIn};
use crate::Error;
use crate::store::Store;

/// Minimum interval between updates of an API token's last-used time, in ms.
const UPDATE_INTERVAL_MS: u64 = 5 * 60_000;
/// Maximum number of people who are remembered to have an account. Beyond it, each is looked up again.
const KNOWN_PEOPLE_MAX: usize = 10_000;
/// How long a node reports a use of the admin token as a problem, in ms.
const NOTICE_MS: u64 = 3_600_000;

/// Returns whether a use at `now` should be recorded, given that the last recorded use was at `noted`. Both are
/// Unix ms.
pub fn use_is_due(noted: u64, now: u64) -> bool {
    noted.saturating_add(UPDATE_INTERVAL_MS) <= now
}

/// This node's record of recently used credentials.
#[derive(Default)]
pub(crate) struct Usage {
    /// Credentials with an in-flight last-used update. Each has at most one at a time.
    in_flight: Mutex<BTreeSet<ScopedId>>,
    /// Unix time in ms at which this node last accepted the admin token.
    admin_token_used_at: AtomicU64,
    /// The holders of access tokens who are known to have an account.
    known_people: Mutex<BTreeSet<String>>,
}

impl Usage {
    fn in_flight(&self) -> MutexGuard<'_, BTreeSet<ScopedId>> {
        self.in_flight.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Authenticator {
    /// Records a caller's request. Background requests from the UI don't keep a session alive.
    pub fn record_use(&self, caller: &Caller, is_background: bool) {
        let now = unix_ms();
        let is_old = |noted: u64| use_is_due(noted, now);
        match (caller, caller.named().map(|named| &named.signed_in)) {
            (Caller::Admin, _) | (_, Some(SignedIn::AdminToken)) => {
                self.usage.admin_token_used_at.store(now, Ordering::Relaxed)
            }
            (_, Some(SignedIn::ApiToken(token))) if token.last_used_at.is_none_or(is_old) => {
                self.write_use(caller, &token.id, ChangeAccess::NoteTokenUse);
            }
            (_, Some(SignedIn::Person(person))) => self.create_account(caller, person),
            _ => {}
        }
        if let Some(session) = caller.named().and_then(|named| named.session_to_extend(now))
            && !is_background
        {
            self.write_use(caller, &session.id, ChangeAccess::NoteSessionUse);
        }
    }

    /// Creates the account of somebody who only ever presents access tokens, such as a service account. Without one,
    /// `scim unmatched` couldn't warn that a directory will deny them.
    fn create_account(&self, caller: &Caller, person: &Person) {
        let credential = caller
            .named()
            .filter(|named| !named.grants.is_empty())
            .and_then(|named| Credential::of(named).ok());
        let Some(Credential::AccessToken { issued_at, .. }) = credential else { return };
        let this = self.clone();
        let id = person.id().to_string();
        let mut known = self.usage.known_people.lock().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= KNOWN_PEOPLE_MAX {
            known.clear();
        }
        if !known.insert(id.clone()) {
            return;
        }
        let person = person.clone();
        let at = issued_at.unwrap_or_else(unix_ms);
        let create = async move |store: &Store| {
            if query::account(
                store.read_local().await?.reader(),
                &person.provider,
                &person.subject,
            )?
            .is_none()
            {
                let confirm = ChangeLifecycle::Confirm { person, at };
                store.propose_envelope(&Envelope::new(store.node_actor(), confirm.into())).await?;
            }
            Ok::<_, Error>(())
        };
        tokio::spawn(async move {
            if let Err(error) = create(&this.store).await {
                tracing::debug!(%error, id, "failed to create an account; will retry on its next request");
                this.usage.known_people.lock().unwrap_or_else(PoisonError::into_inner).remove(&id);
            }
        });
    }

    /// Proposes the update in the background, because the request must be served even without a quorum.
    fn write_use(&self, caller: &Caller, id: &ScopedId, note: fn(ScopedId) -> ChangeAccess) {
        if !self.usage.in_flight().insert(id.clone()) {
            return;
        }
        let principal = caller.name().to_owned();
        let actor =
            Actor { principal, source: String::new(), request_id: String::new(), method: None };
        let this = self.clone();
        let id = id.clone();
        tokio::spawn(async move {
            if let Err(error) =
                this.store.propose_envelope(&Envelope::new(actor, note(id.clone()).into())).await
            {
                tracing::debug!(%error, %id, "failed to record credential use; will retry on its next request");
            }
            this.usage.in_flight().remove(&id);
        });
    }

    /// Returns a warning if this node accepted the admin token within the last hour even though a person or
    /// group has the platform administrator role. Until then, the token is the normal way to sign in.
    pub async fn admin_token_problem(&self) -> Option<Problem> {
        let used_at = self.usage.admin_token_used_at.load(Ordering::Relaxed);
        let ago_ms = unix_ms().saturating_sub(used_at);
        if ago_ms >= NOTICE_MS {
            return None;
        }
        let bindings =
            query::owned_by::<RoleBinding>(self.store.read_local().await.ok()?.reader(), None)
                .ok()?;
        let mut earlier = bindings.iter().filter(|binding| binding.stamp.changed_at < used_at);
        earlier.any(|binding| binding.grant.role == Role::PlatformAdmin).then(|| {
            let cause = format!(
                "the admin token, which is meant for emergencies, was used {} min ago",
                ago_ms / 60_000
            );
            let diagnosis = Diagnosis::new(cause, "check the audit log for actions by 'admin'");
            Problem::diagnosed(ProblemKind::ADMIN_TOKEN_USED, diagnosis)
        })
    }
}
