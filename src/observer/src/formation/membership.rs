//! Enforces membership: closes the links of devices that are no longer admitted, and learns of certificates and
//! revocations from the mesh.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::time::Duration;

use peat_gateway_host::clock::unix_ms;
use serde_json::Value;
use tokio::sync::mpsc;

use super::links::Roster;
use super::triggers::Triggers;
use crate::journal::admission_status::AdmissionStatus;
use crate::journal::proposer::RestartRequired;
use crate::link::access::Access;
use crate::link::connection::{CloseReason, LinkHandle};
use crate::link::duplicate_keys::{DuplicateKeyDetector, KeyUsage};
use crate::link::peer_errors::FormationPeerErrors;

/// How often access is checked although nothing is revoked, changed or known to expire. This finds the expiry of a
/// certificate that was issued since the last check, and a jump of the clock.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);

/// How often a restored cluster looks for certificates and revocations in the journaled documents, at first and at most.
const RELEARN_INTERVAL: (Duration, Duration) =
    (Duration::from_millis(500), Duration::from_secs(10));
/// In between, the interval is one part in this many of the time since the formation was opened.
const RELEARN_DIVISOR: u32 = 100;

/// Enforces membership on one formation's links. Runs concurrently with the observation, so that a large
/// document can't delay a revocation.
pub(super) struct Membership {
    access: Access,
    peer_errors: FormationPeerErrors,
    triggers: Triggers,
}

impl Membership {
    pub(super) fn new(
        access: Access,
        peer_errors: FormationPeerErrors,
        triggers: Triggers,
    ) -> Self {
        Self { access, peer_errors, triggers }
    }

    /// Checks the links whenever their access may have ended, and runs `announcing`. Returns only if the committed
    /// state can't be read.
    pub(super) async fn enforce(
        self,
        announcing: impl Future<Output = RestartRequired>,
        revocations: mpsc::Receiver<Value>,
    ) -> RestartRequired {
        // The other tasks wait for the key provider and for a quorum, which must not delay closing a link.
        let adopting = adopt_connected(self.access.clone(), self.triggers.clone());
        let relearning = relearn(self.access.clone(), revocations);
        tokio::select! {
            error = self.check_on_change() => error,
            error = announcing => error,
            never = self.detect_duplicate_keys() => match never {},
            never = adopting => match never {},
            never = relearning => match never {},
        }
    }

    async fn check_on_change(&self) -> RestartRequired {
        let mut triggers = self.triggers.clone();
        let mut delay = None;
        loop {
            let links = triggers.next(delay).await;
            match self.check_access(&links).await {
                Ok(valid_for) => delay = Some(valid_for.min(RECHECK_INTERVAL)),
                Err(error) => return error,
            }
        }
    }

    /// Checks that every connected device is still admitted. Returns the time until the next certificate expires.
    async fn check_access(&self, links: &Roster) -> Result<Duration, RestartRequired> {
        let keys = Vec::from_iter(links.values().map(|open| open.id).collect::<BTreeSet<_>>());
        let checked_at = unix_ms();
        let mut certified = Vec::new();
        for (key, admission_status) in self.access.admission_statuses(keys, true).await? {
            certified.extend((admission_status == AdmissionStatus::Admitted).then_some(key));
            if admission_status.is_admitted() {
                continue;
            }
            for open in links.values().filter(|open| open.id == key) {
                self.access.report_rejection(key, admission_status, open.address);
                open.close.close(CloseReason::Rejected);
            }
        }
        let expires_at = self.access.next_expiry(certified, checked_at).await?;
        Ok(expires_at
            .map_or(Duration::MAX, |at| Duration::from_millis(at.saturating_sub(unix_ms()))))
    }

    async fn detect_duplicate_keys(&self) -> Infallible {
        let mut triggers = self.triggers.clone();
        let mut delay = None;
        let mut detector = DuplicateKeyDetector::default();
        loop {
            let links = triggers.next(delay).await;
            let usages: Vec<KeyUsage> = links.values().map(LinkHandle::key_usage).collect();
            if let Some(keys) = detector.check(&usages, tokio::time::Instant::now()) {
                self.peer_errors.record_duplicate_keys(&keys);
            }
            delay = detector.is_watching(&usages).then_some(Duration::ZERO);
        }
    }
}

/// Relearns what a restored cluster's backup lacks from the documents that devices deliver.
async fn relearn(access: Access, mut revocations: mpsc::Receiver<Value>) -> Infallible {
    let started = tokio::time::Instant::now();
    let mut seen = HashMap::new();
    while access.relearns().await {
        access.relearn_journaled(&mut seen).await;
        let (shortest, longest) = RELEARN_INTERVAL;
        let next = tokio::time::Instant::now()
            + (started.elapsed() / RELEARN_DIVISOR).clamp(shortest, longest);
        while let Ok(Some(document)) = tokio::time::timeout_at(next, revocations.recv()).await {
            while !access.relearn_revocation(&document).await {
                tokio::time::sleep(shortest).await;
            }
        }
        tokio::time::sleep_until(next).await;
    }
    drop(revocations);
    std::future::pending().await
}

/// Adopts the certificates of devices that were admitted without one, once their documents are journaled.
async fn adopt_connected(access: Access, mut triggers: Triggers) -> Infallible {
    let mut decided = HashMap::new();
    let mut delay = None;
    loop {
        let links = triggers.next(delay.take()).await;
        if !access.adopts().await {
            continue;
        }
        let links: HashMap<_, _> = links.values().map(|open| (open.id, open.address)).collect();
        decided.retain(|key, _| links.contains_key(key));
        let statuses = access.admission_statuses(links.keys().copied().collect(), true).await;
        delay = Some(RECHECK_INTERVAL);
        for (key, status) in statuses.unwrap_or_default() {
            if status != AdmissionStatus::AdmittedUncertified {
                continue;
            }
            // Nothing announces that a device's certificate has been journaled.
            delay = Some(Duration::ZERO);
            if let Some(certificate) = access.stored_publication(key).await
                && decided.get(&key) != Some(&certificate)
                && access.adopt(&certificate, links[&key]).await
            {
                decided.insert(key, certificate);
            }
        }
    }
}
