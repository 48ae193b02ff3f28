//! Enforces membership: closes the links of devices that are no longer admitted, and learns of certificates and
//! revocations from the mesh.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::time::Duration;

use serde_json::Value;
use tokio::sync::{mpsc, watch};

use super::links::Roster;
use super::rounds::Rounds;
use crate::journal::admission_status::AdmissionStatus;
use crate::journal::proposer::RestartRequired;
use crate::link::access::Access;
use crate::link::connection::{CloseReason, LinkHandle};
use crate::link::duplicate_keys::{DuplicateKeyDetector, KeyUsage};
use crate::link::peer_errors::FormationPeerErrors;

/// How often connected devices' access is checked. A revocation must take effect within a second.
pub(super) const ACCESS_INTERVAL: Duration = Duration::from_millis(500);
/// While nothing is revoked or changed, only one in this many checks reads the state. It finds expired certificates.
const UNCHANGED_CHECKS_PER_READ: u32 = 10;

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
    roster: watch::Receiver<Roster>,
    detector: DuplicateKeyDetector,
}

impl Membership {
    pub(super) fn new(
        access: Access,
        peer_errors: FormationPeerErrors,
        roster: watch::Receiver<Roster>,
    ) -> Self {
        Self { access, peer_errors, roster, detector: DuplicateKeyDetector::default() }
    }

    /// Checks the links periodically while there are any, and runs `announcing`. Returns only if the committed state
    /// can't be read.
    pub(super) async fn enforce(
        self,
        announcing: impl Future<Output = RestartRequired>,
        revocations: mpsc::Receiver<Value>,
    ) -> RestartRequired {
        // The other tasks wait for the key provider and for a quorum, which must not delay closing a link.
        let adopting = adopt_connected(self.access.clone(), self.roster.clone());
        let relearning = relearn(self.access.clone(), revocations);
        tokio::select! {
            error = self.check_periodically() => error,
            error = announcing => error,
            never = adopting => match never {},
            never = relearning => match never {},
        }
    }

    async fn check_periodically(mut self) -> RestartRequired {
        let (mut checks, mut read_at, mut skipped) = (Rounds::new(ACCESS_INTERVAL), None, 0);
        loop {
            if self.roster.borrow().is_empty() {
                // The roster closes only when the formation stops, which also drops this future.
                self.roster.wait_for(|links| !links.is_empty()).await.ok();
                checks.resume();
                read_at = None;
            }
            checks.tick().await;
            // The revision is read before the state, and a new link may have been admitted just before it advanced.
            let has_changed = read_at.replace(self.access.revision()) != read_at
                || self.roster.has_changed().unwrap_or(true);
            skipped += 1;
            if has_changed || skipped == UNCHANGED_CHECKS_PER_READ {
                skipped = 0;
                let links = self.roster.borrow_and_update().clone();
                if let Err(error) = self.check_access(&links).await {
                    return error;
                }
            }
            self.detect_duplicate_keys();
        }
    }

    /// Checks that every connected device is still admitted.
    async fn check_access(&self, links: &Roster) -> Result<(), RestartRequired> {
        if links.is_empty() {
            return Ok(());
        }
        let keys: BTreeSet<_> = links.values().map(|open| open.id).collect();
        let statuses = self
            .access
            .admission_statuses(keys.into_iter().collect(), true)
            .await
            .map_err(RestartRequired)?;
        for (key, admission_status) in statuses {
            if admission_status.is_admitted() {
                continue;
            }
            for open in links.values().filter(|open| open.id == key) {
                self.access.report_rejection(key, admission_status, open.address);
                open.close.close(CloseReason::Rejected);
            }
        }
        Ok(())
    }

    fn detect_duplicate_keys(&mut self) {
        let usages: Vec<KeyUsage> =
            self.roster.borrow().values().map(LinkHandle::key_usage).collect();
        if !usages.is_empty()
            && let Some(keys) = self.detector.check(&usages, tokio::time::Instant::now())
        {
            self.peer_errors.record_duplicate_keys(&keys);
        }
    }
}

/// Relearns what a restored cluster's backup lacks from the documents that devices deliver.
async fn relearn(access: Access, mut revocations: mpsc::Receiver<Value>) -> Infallible {
    let (started, mut seen) = (tokio::time::Instant::now(), HashMap::new());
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
async fn adopt_connected(access: Access, mut roster: watch::Receiver<Roster>) -> Infallible {
    let mut decided = HashMap::new();
    loop {
        roster.wait_for(|links| !links.is_empty()).await.ok();
        tokio::time::sleep(ACCESS_INTERVAL).await;
        if !access.adopts().await {
            continue;
        }
        let links: HashMap<_, _> =
            roster.borrow().values().map(|open| (open.id, open.address)).collect();
        decided.retain(|key, _| links.contains_key(key));
        let statuses = access.admission_statuses(links.keys().copied().collect(), true).await;
        for (key, status) in statuses.unwrap_or_default() {
            if status == AdmissionStatus::AdmittedUncertified
                && let Some(certificate) = access.stored_publication(key).await
                && decided.get(&key) != Some(&certificate)
                && access.adopt(&certificate, links[&key]).await
            {
                decided.insert(key, certificate);
            }
        }
    }
}
