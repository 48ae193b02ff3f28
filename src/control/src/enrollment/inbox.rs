//! Lists pending and denied devices across all formations that a caller may read.

use peat_gateway_api_types::{FormationInbox, InboxCounts, RequestState};
use peat_gateway_auth::service::expiry_time;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::record::{EnrollmentPolicy, EnrollmentRequest, Formation};
use peat_gateway_state::{Reader, query};

use crate::requests::scope::{PageCursor, Scope};
use crate::store::Store;
use crate::{Call, Error, Operation, Page, Reply};

/// An enrollment request with its organization and formation.
pub type InboxRequest = (OrgId, AppId, EnrollmentRequest);

/// Lists and counts enrollment requests across formations.
#[derive(Clone)]
pub struct Inbox {
    store: Store,
}

impl Inbox {
    pub(crate) fn new(store: Store) -> Self {
        Self { store }
    }

    /// Lists enrollment requests, ordered by organization, formation and key, starting after `after`.
    ///
    /// # Errors
    /// The caller isn't allowed to read any enrollment request in the requested scope.
    pub async fn list(
        &self,
        call: &Call,
        scope: Scope,
        state: Option<RequestState>,
        after: PageCursor,
        limit: usize,
    ) -> Result<Reply<Page<InboxRequest>>, Error> {
        scope.authorize(&call.caller, Operation::ReadEnrollment)?;
        self.store
            .read_blocking(call, move |reader, caller| {
                let is_wanted = |request: &EnrollmentRequest| {
                    state.is_none_or(|state| {
                        request.denied.is_some() == (state == RequestState::Denied)
                    })
                };
                let mut found = Vec::new();
                for formation in scope.formations(reader, caller, Operation::ReadEnrollment)? {
                    let Formation { org_id, app_id, .. } = &formation;
                    let order = (org_id, app_id).cmp(&(&after.org, &after.app));
                    if order.is_ge() && found.len() <= limit {
                        let last = PublicKey::from_hex(&after.id).filter(|_| order.is_eq());
                        let wanted =
                            requests(reader, &formation, last)?.into_iter().filter(is_wanted);
                        found.extend(
                            wanted.map(|request| (org_id.clone(), app_id.clone(), request)),
                        );
                    }
                }
                Ok(Page::cut(found, limit))
            })
            .await
    }

    /// Counts the requests of each formation.
    ///
    /// # Errors
    /// The caller isn't allowed to read any enrollment request in the requested scope.
    pub async fn count(&self, call: &Call, scope: Scope) -> Result<Reply<InboxCounts>, Error> {
        scope.authorize(&call.caller, Operation::ReadEnrollment)?;
        self.store
            .read_blocking(call, move |reader, caller| {
                let mut counts = InboxCounts::default();
                for formation in scope.formations(reader, caller, Operation::ReadEnrollment)? {
                    let all = requests(reader, &formation, None)?;
                    if all.is_empty() && formation.enrollment_policy != EnrollmentPolicy::Strict {
                        continue;
                    }
                    let (waiting, denied): (Vec<_>, Vec<_>) =
                        all.iter().partition(|request| request.denied.is_none());
                    counts.waiting += waiting.len();
                    counts.denied += denied.len();
                    counts.formations.push(FormationInbox {
                        org_id: formation.org_id.to_string(),
                        app_id: formation.app_id.to_string(),
                        waiting: waiting.len(),
                        denied: denied.len(),
                        oldest_requested_at: waiting
                            .iter()
                            .map(|request| request.requested_at)
                            .min(),
                    });
                }
                Ok(counts)
            })
            .await
    }
}

/// Returns a formation's unexpired requests. The state holds at most 2000.
fn requests(
    reader: &dyn Reader,
    formation: &Formation,
    after: Option<PublicKey>,
) -> Result<Vec<EnrollmentRequest>, Error> {
    let mut all = query::enrollment_requests(
        reader,
        &formation.org_id,
        &formation.app_id,
        after.as_ref(),
        usize::MAX,
    )?;
    let now = expiry_time(reader)?;
    all.retain(|request| request.forgotten_at > now);
    Ok(all)
}
