//! What must hold, written without the product's types. Every write has a serial, and a later write a higher one.

use std::collections::{BTreeMap, BTreeSet};

use super::steps::{Doc, Policies};

/// How long a beacon lives without an update, and a cell without a holder, in ms.
pub(super) const LIFETIME_MS: u64 = 600_000;

/// The error describes a violation.
pub(super) type Verdict = Result<(), String>;
pub(super) type Secret = Vec<u8>;
pub(super) type ClusterId = [u8; 16];

/// Returns a violation of a numbered rule of INV-19, unless `holds`.
pub(super) fn require(holds: bool, rule: u8, violation: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(format!("rule {rule}: {}", violation())) }
}

#[derive(Clone, Copy)]
struct Erasure {
    /// Orders erasures of one document.
    number: u64,
    /// The newest write that precedes it.
    through: u64,
    /// The newest write that the gateway was showing.
    shown: u64,
    /// Whether an operator has since chosen a version that was withheld.
    is_waived: bool,
}

/// The operators' responses to incidents.
#[derive(Clone, Default)]
pub(super) struct Responses {
    erased: BTreeMap<Doc, Erasure>,
    revoked: BTreeSet<u8>,
    ended: BTreeSet<Secret>,
}

impl Responses {
    fn add(&mut self, other: &Self) {
        for (doc, erasure) in &other.erased {
            let own = self.erased.entry(*doc).or_insert(*erasure);
            if own.number < erasure.number {
                *own = *erasure;
            }
        }
        self.revoked.extend(&other.revoked);
        self.ended.extend(other.ended.iter().cloned());
    }
}

/// How long ago something happened.
#[derive(Clone, Copy, Default)]
struct Age {
    elapsed_ms: u64,
    /// The part of it in which the gateway was observing.
    observed_ms: u64,
}

/// What a cluster is expected to know. A backup has a copy.
#[derive(Clone, Default)]
pub(super) struct Knowledge {
    responses: Responses,
    /// The earlier clusters whose logs it must replay whenever it can.
    pub lineage: BTreeSet<ClusterId>,
    pub policies: Policies,
    beacon: Age,
    contact: Age,
}

#[derive(Default)]
pub(super) struct Model {
    pub known: Knowledge,
    /// What each real cluster has written to the destination of the backups.
    logs: BTreeMap<ClusterId, Responses>,
    /// The rehearsals that have a log there, each with the cluster that was running meanwhile.
    pub rehearsals: BTreeMap<ClusterId, Option<ClusterId>>,
    /// Whether a real cluster has ever been in service without the log of an earlier one.
    pub has_rivals: bool,
    /// The lost keys that a cluster has started without, because its log was unreadable or had never received them.
    pub exposed: BTreeSet<u8>,
    /// Every key that was ever revoked, whatever a restore has lost.
    pub lost: BTreeSet<u8>,
    /// Writes that a connected device got from another device, which the gateway can't tell from its own.
    relayed_live: BTreeSet<u64>,
    /// The documents that have had content again since an erasure.
    revived: BTreeSet<Doc>,
    /// Documents whose writer may hold a version that the gateway has a reason to ignore.
    overruled: BTreeSet<Doc>,
    pub serial: u64,
    erasures: u64,
    keys: u8,
    pub consumer: super::consumer::Consumer,
    /// The length of the audit chain when its organization was last deleted.
    pub audited: u64,
}

impl Model {
    pub(super) fn next_key(&mut self) -> u8 {
        self.keys += 1;
        self.keys
    }

    pub(super) fn erase(&mut self, doc: Doc, shown: Option<u64>) {
        self.erasures += 1;
        let earlier = self.known.responses.erased.get(&doc).map_or(0, |erasure| erasure.shown);
        let number = self.erasures;
        let through = self.serial;
        let shown = shown.unwrap_or(earlier);
        self.known
            .responses
            .erased
            .insert(doc, Erasure { number, through, shown, is_waived: false });
    }

    pub(super) fn resolve(&mut self, doc: Doc, takes_alternative: bool) {
        self.overruled.insert(doc);
        if let Some(erasure) = self.known.responses.erased.get_mut(&doc) {
            erasure.is_waived |= takes_alternative;
        }
    }

    /// A writer that has lost its newest writes is behind the gateway, which says nothing about that.
    pub(super) fn record_old_disk(&mut self, device: usize) {
        self.overruled.extend(Doc::ALL.into_iter().filter(|doc| doc.writer() == device));
    }

    pub(super) fn relay_to_connected(&mut self, serial: u64) {
        self.relayed_live.insert(serial);
    }

    /// Rule 1: a write that precedes an erasure appears nowhere.
    pub(super) fn check_visible(&mut self, doc: Doc, serial: u64, place: &str) -> Verdict {
        let Some(erasure) = self.known.responses.erased.get(&doc) else { return Ok(()) };
        // The limits of the guarantee: a successor that the gateway never had, if it arrives like a new write, and a
        // branch of a history that a device has continued since.
        let is_excused =
            (doc != Doc::Fix && serial > erasure.shown && self.relayed_live.contains(&serial))
                || (doc.has_history() && serial != erasure.shown && self.revived.contains(&doc));
        require(erasure.is_waived || serial > erasure.through || is_excused, 1, || {
            format!("{place} has write {serial} of {doc:?}, which was erased")
        })?;
        self.revived.insert(doc);
        Ok(())
    }

    /// Rule 1: a connected writer's version of an erased document is shown, or reported.
    pub(super) fn check_withheld(
        &self,
        doc: Doc,
        held: u64,
        is_shown_or_reported: bool,
    ) -> Verdict {
        let is_later = self.known.responses.erased.get(&doc).is_some_and(|one| held > one.through);
        require(!is_later || is_shown_or_reported || self.overruled.contains(&doc), 1, || {
            format!("write {held} of {doc:?} is withheld without a report")
        })
    }

    pub(super) fn revoke(&mut self, key: u8) {
        self.known.responses.revoked.insert(key);
        self.lost.insert(key);
    }

    pub(super) fn end_secret(&mut self, secret: Secret) {
        self.known.responses.ended.insert(secret);
    }

    /// An operator who has overridden a missing log may start a rotation that keeps a secret which the log has ended. That
    /// is the later decision.
    pub(super) fn keep_secret(&mut self, secret: &Secret) {
        for log in self.logs.values_mut() {
            log.ended.remove(secret);
        }
    }

    /// Rule 2: neither a revoked key nor an ended secret admits a device.
    pub(super) fn check_admitted(&self, key: u8, secret: &Secret) -> Verdict {
        let Responses { revoked, ended, .. } = &self.known.responses;
        require(!revoked.contains(&key), 2, || format!("the revoked key {key} is admitted"))?;
        require(!ended.contains(secret), 2, || {
            format!("key {key} is admitted with an ended secret")
        })
    }

    /// Rule 2: a lost device gets no secret that replaces its own, even if its revocation was lost too.
    pub(super) fn check_new_secret(&self, key: u8, is_replacement: bool) -> Verdict {
        let is_excused =
            self.exposed.contains(&key) && !self.known.responses.revoked.contains(&key);
        require(!(is_replacement && self.lost.contains(&key)) || is_excused, 2, || {
            format!("the revoked key {key} has obtained a new secret")
        })
    }

    pub(super) fn set_policies(&mut self, policies: Policies) {
        // A policy applies to the stored documents too, and only a formation that has one records its downtime.
        if self.known.policies == Policies::None {
            for age in [&mut self.known.beacon, &mut self.known.contact] {
                age.observed_ms = age.elapsed_ms;
            }
        }
        self.known.policies = policies;
    }

    pub(super) fn pass(&mut self, ms: u64, is_observed: bool) {
        for age in [&mut self.known.beacon, &mut self.known.contact] {
            age.elapsed_ms += ms;
            age.observed_ms += if is_observed { ms } else { 0 };
        }
    }

    pub(super) fn record_contact(&mut self) {
        self.known.contact = Age::default();
    }

    pub(super) fn record_update(&mut self, doc: Doc) {
        if doc == Doc::Beacon {
            self.known.beacon = Age::default();
        }
    }

    /// Rule 3: a policy deletes a document only after its lifetime, for which only observed time counts.
    pub(super) fn check_expiry(&self, doc: Doc, is_unheld: bool) -> Verdict {
        let (subject, age) = if is_unheld {
            (Doc::Cell, self.known.contact)
        } else {
            (Doc::Beacon, self.known.beacon)
        };
        let is_allowed = doc == subject && self.known.policies != Policies::None;
        require(is_allowed && age.observed_ms >= LIFETIME_MS, 3, || {
            format!("{doc:?} has expired after {} ms of observed time", age.observed_ms)
        })
    }

    /// Whether a beacon has had so long to expire that downtime can't explain why it hasn't.
    pub(super) fn is_overdue(&self, running_ms: u64) -> bool {
        self.known.policies != Policies::None
            && self.known.beacon.observed_ms.min(running_ms) > LIFETIME_MS + 60_000
    }

    /// Records that a cluster's recovery log is up to date.
    pub(super) fn log(&mut self, cluster: ClusterId) {
        self.logs.entry(cluster).or_default().add(&self.known.responses);
    }

    /// Expects the cluster to have its own log's responses, and those of its lineage.
    pub(super) fn replay_lineage(&mut self, own: ClusterId) {
        for cluster in self.known.lineage.iter().chain([&own]) {
            if let Some(log) = self.logs.get(cluster) {
                self.known.responses.add(log);
            }
        }
    }

    /// Expects the cluster to have the responses of every real cluster.
    pub(super) fn replay_all(&mut self) {
        self.logs.values().for_each(|log| self.known.responses.add(log));
    }

    /// Whether a real cluster other than these has a log.
    pub(super) fn has_log_besides(&self, clusters: &[ClusterId]) -> bool {
        self.logs.keys().any(|cluster| !clusters.contains(cluster))
    }

    /// Whether a restored cluster may be unable to tell rehearsals from real clusters.
    pub(super) fn may_be_ambiguous(&self) -> bool {
        let is_proven = |witness: &Option<ClusterId>| {
            witness.is_some_and(|id| self.known.lineage.contains(&id))
        };
        self.has_rivals || !self.rehearsals.values().all(is_proven)
    }

    /// Records that a cluster which isn't held lacks some revocations at its start. Only a restore withholds new secrets.
    pub(super) fn expose(&mut self) {
        self.exposed.extend(self.lost.difference(&self.known.responses.revoked));
    }

    /// Continues from an earlier state.
    pub(super) fn resume(&mut self, earlier: &Knowledge, age_ms: u64) {
        self.known = earlier.clone();
        self.pass(age_ms, false);
        self.audited = 0;
        self.consumer.restore();
    }
}
