//! Persists a formation's devices: for the next leader, which dials them, and for the API on every node.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use peat_gateway_host::causes::chain;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_state::command::{PEERS_PER_COMMAND_MAX, RecordPeers, ReportLinks};
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::record::{LinkReport, Peer, PeerDialect, PeerLink};
use peat_gateway_state::space::ReadError;
use peat_gateway_state::{Command, query};
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::progress::Summaries;
use crate::device::DeviceSummary;
use crate::journal::Journal;
use crate::journal::admission_status::AdmissionStatus;
use crate::journal::proposer::{Proposer, RestartRequired};
use crate::link::access::Access;
use crate::link::credentials::Credentials;
use crate::link::peers::{ConnectedPeer, Peers};

/// How often all connected devices are written to the state.
const PERSIST_INTERVAL: Duration = Duration::from_secs(60);
/// How long further changes are batched after one was written to the state.
const PERSIST_DELAY: Duration = Duration::from_secs(1);

/// Reads the summaries that earlier leaders have stored for these peers.
///
/// # Errors
/// The committed state can't be read.
pub(super) fn read_summaries<J: Journal>(
    journal: &J,
    org: &OrgId,
    app: &AppId,
    peers: &[Peer],
) -> Result<Vec<(PublicKey, DeviceSummary)>, ReadError> {
    let view = journal.view();
    let keyed = peers.iter().filter_map(|peer| Some((PublicKey::from_hex(&peer.peer_id)?, peer)));
    let summaries = keyed.map(|(key, peer)| {
        let mut report = query::link_report(&*view, org, app, &key)?;
        report.is_checking = peer.link.is_some();
        let outstanding = peer.documents_behind.unwrap_or(0);
        Ok((key, DeviceSummary { outstanding, heard_at: peer.last_seen, report }))
    });
    summaries.collect()
}

/// Writes one formation's devices to the state.
pub(super) struct PeerWriter<J> {
    pub(super) proposer: Proposer<J>,
    pub(super) app: AppId,
    pub(super) access: Access,
    pub(super) peers: Peers,
    pub(super) summaries: Summaries,
    pub(super) credentials: Credentials,
}

/// A device as it was last written.
#[derive(Clone, PartialEq)]
struct Written {
    peer: Peer,
    report: Option<LinkReport>,
}

impl<J: Journal> PeerWriter<J> {
    /// Writes all connected devices periodically, and others soon after they change. A failed write is retried in the
    /// next round.
    pub(super) async fn run(self, stored: Vec<Peer>) -> Infallible {
        let mut written: BTreeMap<PublicKey, Written> = (stored.into_iter().filter(is_tracked))
            .filter_map(|peer| {
                Some((PublicKey::from_hex(&peer.peer_id)?, Written { peer, report: None }))
            })
            .collect();
        let mut ticks = interval(PERSIST_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let is_periodic = tokio::select! {
                _ = ticks.tick() => true,
                () = self.summaries.changed() => false,
            };
            if let Err(error) = self.write(&mut written, is_periodic).await {
                tracing::debug!(error = chain(&error), app = %self.app, "failed to persist peers");
            }
            // The first change is written immediately, so that a device is listed by the time its events arrive.
            if !is_periodic {
                sleep(PERSIST_DELAY).await;
            }
        }
    }

    async fn write(
        &self,
        written: &mut BTreeMap<PublicKey, Written>,
        is_periodic: bool,
    ) -> Result<(), RestartRequired> {
        let absent = (written.iter().filter(|(key, one)| !self.is_awaited(key, &one.peer)))
            .map(|(key, one)| (*key, Peer { link: None, ..one.peer.clone() }));
        let mut peers: BTreeMap<PublicKey, Peer> = absent.collect();
        let connected = self.connected().await?;
        let is_connected: BTreeSet<PublicKey> = connected.keys().copied().collect();
        peers.extend(connected);
        let mut changed = Vec::new();
        for (key, mut peer) in peers {
            let summary = self.summaries.lock().get(&key).cloned();
            if let Some(summary) = &summary {
                peer.documents_behind = Some(summary.outstanding);
                if !is_connected.contains(&key) {
                    peer.last_seen = peer.last_seen.max(summary.heard_at);
                }
            }
            let mut report = summary.map(|summary| summary.report);
            if let Some(report) = report.as_mut().filter(|_| is_connected.contains(&key)) {
                let id = peer.peer_id.parse().ok();
                report.secret_generation = id.and_then(|id| self.credentials.generation_of(id));
            }
            let current = Written { peer, report };
            let is_due = written.get(&key).is_none_or(|before| {
                if is_connected.contains(&key) {
                    is_periodic || differs_notably(before, &current)
                } else {
                    *before != current
                }
            });
            changed.extend(is_due.then_some((key, current)));
        }
        for chunk in changed.chunks(PEERS_PER_COMMAND_MAX) {
            self.propose(chunk).await?;
            written.extend(chunk.iter().cloned());
        }
        // A device's last summary follows its disconnect by up to a round.
        let is_recent =
            |peer: &Peer| unix_ms() < peer.last_seen + 2 * PERSIST_INTERVAL.as_millis() as u64;
        written.retain(|_, one| is_tracked(&one.peer) || is_recent(&one.peer));
        self.summaries.lock().retain(|key, one| written.contains_key(key) || one.outstanding > 0);
        Ok(())
    }

    /// Whether this leader still waits for a device of an earlier one. Its record must stay as it is, so that the next
    /// leader waits too.
    fn is_awaited(&self, key: &PublicKey, stored: &Peer) -> bool {
        stored.link.is_some_and(|link| Some(link.epoch) != self.proposer.journal.fence().epoch)
            && self.summaries.lock().get(key).is_none_or(|summary| summary.report.is_checking)
    }

    /// Returns the records of the connected devices.
    async fn connected(&self) -> Result<BTreeMap<PublicKey, Peer>, RestartRequired> {
        let journal = &self.proposer.journal;
        let connected = self.peers.connected(&self.proposer.org, &self.app);
        let ids = connected.iter().filter_map(|peer| peer.peer_id.parse().ok()).collect();
        let statuses = self.access.admission_statuses(ids, true).await?;
        let uncertified: BTreeSet<PublicKey> = (statuses.into_iter())
            .filter(|(_, status)| *status == AdmissionStatus::AdmittedUncertified)
            .map(|(id, _)| PublicKey(*id.as_bytes()))
            .collect();
        let epoch = journal.fence().epoch;
        let record = |peer: ConnectedPeer| {
            let key = PublicKey::from_hex(&peer.peer_id)?;
            let record = Peer {
                peer_id: peer.peer_id,
                addresses: vec![peer.address?],
                last_seen: unix_ms(),
                dialect: Some(to_record(peer.dialect)),
                documents_behind: Some(peer.documents_behind),
                link: epoch.map(|epoch| PeerLink { since: peer.connected_since, epoch }),
                uncertified: uncertified.contains(&key).then_some(true),
            };
            Some((key, record))
        };
        Ok(connected.into_iter().filter_map(record).collect())
    }

    async fn propose(&self, devices: &[(PublicKey, Written)]) -> Result<(), RestartRequired> {
        let Proposer { journal, org, .. } = &self.proposer;
        let peers = devices.iter().map(|(_, one)| one.peer.clone()).collect();
        let fence = journal.fence();
        let org_id = org.clone();
        let app_id = self.app.clone();
        let command = Command::RecordPeers(RecordPeers { fence, org_id, app_id, peers });
        self.proposer.propose(&command).await?;
        let reports: Vec<_> =
            devices.iter().filter_map(|(key, one)| Some((*key, one.report.clone()?))).collect();
        if !reports.is_empty() {
            let command = ReportLinks::new(fence, (org.clone(), self.app.clone()), reports);
            let command = Command::ReportLinks(command);
            self.proposer.propose(&command).await?;
        }
        Ok(())
    }
}

/// Whether a stored peer will have to be written again, even if it never reconnects.
fn is_tracked(peer: &Peer) -> bool {
    peer.link.is_some() || peer.documents_behind > Some(0)
}

/// Whether a connected device has changed in more than its counters, or its check has made progress.
fn differs_notably(before: &Written, after: &Written) -> bool {
    let check = |report: &Option<LinkReport>| {
        report.as_ref().map(|one| {
            (
                one.is_checking.then_some(one.budget_spent_bytes),
                one.checked_at,
                one.secret_generation,
                one.excess_since,
            )
        })
    };
    before.peer != Peer { last_seen: before.peer.last_seen, ..after.peer.clone() }
        || check(&before.report) != check(&after.report)
}

fn to_record(dialect: Dialect) -> PeerDialect {
    match dialect {
        Dialect::Versioned => PeerDialect::Versioned,
        Dialect::Unversioned => PeerDialect::Unversioned,
        Dialect::Named => PeerDialect::Named,
        Dialect::Keyless => PeerDialect::Keyless,
    }
}
