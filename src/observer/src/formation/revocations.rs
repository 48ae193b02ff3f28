//! Announces a formation's revocations to its devices, as the documents that the mesh protocol defines for them.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_control::enrollment::Enrollment;
use peat_gateway_mesh::announcement;
use peat_gateway_mesh::frame::Frame;
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::Revocation;
use tokio::time::{Instant, timeout};

use super::triggers::Triggers;
use crate::journal::Journal;
use crate::journal::proposer::{RestartRequired, blocking};

/// How long revocations wait for their signatures. After that they are sent unsigned, and again once they are signed.
const SIGNING_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay before signing is tried again.
const SIGNING_RETRY_DELAY: Duration = Duration::from_secs(10);
/// Maximum number of revocations that are signed at once, so that they finish within the timeout.
const SIGNED_AT_ONCE_MAX: usize = 256;

/// Sends each connected device the revocations that it hasn't been sent yet. Returns only if the committed state can't
/// be read.
pub(super) async fn announce<J: Journal>(
    journal: J,
    enrollment: Arc<Enrollment>,
    org: OrgId,
    app: AppId,
    mut triggers: Triggers,
) -> RestartRequired {
    let mut known = None;
    let mut subjects = BTreeSet::new();
    let mut frames = Vec::<Frame>::new();
    let mut sent = HashMap::new();
    let mut unsigned = Vec::<Revocation>::new();
    let mut retry_at = Instant::now();
    loop {
        let retry_delay = retry_at.saturating_duration_since(Instant::now());
        let links = triggers.next((!unsigned.is_empty()).then_some(retry_delay)).await;
        let journal = journal.clone();
        let ids = (org.clone(), app.clone());
        let mut new = match blocking(move || journal.revocations(&ids.0, &ids.1, known)).await {
            Ok(Some((newest, all))) => {
                known = Some(newest);
                all
            }
            Ok(None) => Vec::new(),
            Err(error) => return error,
        };
        new.retain(|revoked| subjects.insert(revoked.subject));
        if Instant::now() >= retry_at {
            sign(&enrollment, (&org, &app), &mut new, &mut frames).await;
            sign(&enrollment, (&org, &app), &mut unsigned, &mut frames).await;
            if !(new.is_empty() && unsigned.is_empty()) {
                retry_at = Instant::now() + SIGNING_RETRY_DELAY;
            }
        }
        let plain =
            |one: &Revocation| announcement::revoke(&one.subject.0, &one.reason, one.revoked_at);
        frames.extend(new.iter().map(plain));
        unsigned.append(&mut new);
        sent.retain(|link, _| links.contains_key(link));
        for (link, open) in links {
            let before = sent.insert(link, frames.len()).unwrap_or(0);
            frames[before..].iter().for_each(|frame| open.outbox.request(frame.clone()));
        }
    }
}

/// Turns revocations into signed frames, and leaves those that the key provider couldn't sign.
async fn sign(
    enrollment: &Enrollment,
    formation: (&OrgId, &AppId),
    revocations: &mut Vec<Revocation>,
    frames: &mut Vec<Frame>,
) {
    while !revocations.is_empty() {
        let rest = revocations.len().saturating_sub(SIGNED_AT_ONCE_MAX);
        let signing = enrollment.sign_revocations(formation, revocations[rest..].to_vec());
        let Ok(Ok(signed)) = timeout(SIGNING_TIMEOUT, signing).await else { return };
        frames.extend(signed);
        revocations.truncate(rest);
    }
}
