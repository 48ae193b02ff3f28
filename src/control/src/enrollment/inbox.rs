//! The devices that wait or were denied, over all formations that a caller may read.

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::record::{EnrollmentPolicy, EnrollmentRequest, Formation};
use peat_gateway_state::{Reader, query};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::reach::{Bookmark, Reach};
use crate::{Call, Error, Operation, Page, Reply, Service};

/// Where a device's request stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RequestState {
    /// An operator has to decide.
    Waiting,
    /// An operator denied the device.
    Denied,
}

/// A request with the formation that it is for.
pub type PlacedRequest = (OrgId, AppId, EnrollmentRequest);

/// How many devices wait.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct InboxCounts {
    /// The number of devices that wait for approval, in all listed formations.
    waiting: usize,
    /// The number of denied requests that are still kept.
    denied: usize,
    /// The formations that have requests or the policy `Strict`.
    formations: Vec<FormationInbox>,
}

/// How many devices wait in a formation.
#[derive(Debug, Serialize, ToSchema)]
struct FormationInbox {
    /// The organisation's id.
    org_id: String,
    /// The formation's id.
    app_id: String,
    /// The number of devices that wait for approval.
    waiting: usize,
    /// The number of denied requests that are still kept.
    denied: usize,
    /// Unix time in ms of the oldest waiting request; null if no device waits.
    oldest_requested_at: Option<u64>,
}

impl Service {
    /// Returns requests by organisation, formation and key, starting behind `after`.
    ///
    /// # Errors
    /// The caller may read no requests within the reach.
    pub async fn inbox(
        &self,
        call: &Call,
        reach: Reach,
        state: Option<RequestState>,
        after: Bookmark,
        limit: usize,
    ) -> Result<Reply<Page<PlacedRequest>>, Error> {
        reach.authorize(&call.caller, Operation::ReadEnrollment)?;
        self.read_at_length(call, move |reader, caller| {
            let is_wanted = |request: &EnrollmentRequest| {
                state
                    .is_none_or(|state| request.denied.is_some() == (state == RequestState::Denied))
            };
            let mut found = Vec::new();
            for formation in reach.formations(reader, caller, Operation::ReadEnrollment)? {
                let Formation { org_id, app_id, .. } = &formation;
                let order = (org_id, app_id).cmp(&(&after.org, &after.app));
                if order.is_ge() && found.len() <= limit {
                    let last = PublicKey::from_hex(&after.id).filter(|_| order.is_eq());
                    let wanted = requests(reader, &formation, last)?.into_iter().filter(is_wanted);
                    found.extend(wanted.map(|request| (org_id.clone(), app_id.clone(), request)));
                }
            }
            Ok(Page::cut(found, limit))
        })
        .await
    }

    /// Counts the requests of each formation.
    ///
    /// # Errors
    /// The caller may read no requests within the reach.
    pub async fn inbox_counts(
        &self,
        call: &Call,
        reach: Reach,
    ) -> Result<Reply<InboxCounts>, Error> {
        reach.authorize(&call.caller, Operation::ReadEnrollment)?;
        self.read_at_length(call, move |reader, caller| {
            let mut counts = InboxCounts::default();
            for formation in reach.formations(reader, caller, Operation::ReadEnrollment)? {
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
                    oldest_requested_at: waiting.iter().map(|request| request.requested_at).min(),
                });
            }
            Ok(counts)
        })
        .await
    }
}

/// Returns a formation's requests that can still be decided. The state keeps 2000 at most.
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
    let now = unix_ms();
    all.retain(|request| request.forgotten_at > now);
    Ok(all)
}
