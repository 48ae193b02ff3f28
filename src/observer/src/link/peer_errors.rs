//! Tracks devices that are reachable but that the gateway can't connect to, with a remedy for each.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use peat_gateway_control::completeness::GapReason;
use peat_gateway_host::causes::chain;
use peat_gateway_host::problems::{ProblemKind, ProblemRegistry};
use peat_gateway_mesh::endpoint::{
    CLOSE_AUTH_FAILED, CLOSE_CERTIFICATE_REQUIRED, CLOSE_NOT_A_MEMBER, LinkError,
};
use peat_gateway_mesh::handshake::HandshakeError;
use peat_gateway_mesh::identity::EndpointId;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use prometheus::IntGauge;

use crate::gaps::FormationGaps;

/// Maximum number of devices listed in one problem.
const LISTED_MAX: usize = 3;
/// Maximum number of tracked devices. Further ones are ignored.
const DEVICES_MAX: usize = 1000;

/// Keys that are in use at two addresses concurrently, by formation.
type DuplicateKeys = BTreeMap<(OrgId, AppId), BTreeSet<EndpointId>>;
type ByDevice = BTreeMap<(OrgId, AppId, EndpointId), &'static str>;

/// The connection errors of all formations' devices. Cheap to clone.
#[derive(Clone)]
pub struct PeerErrors {
    known: Arc<Mutex<ByDevice>>,
    duplicates: Arc<Mutex<DuplicateKeys>>,
    problems: ProblemRegistry,
    count: IntGauge,
}

/// The connection errors of one formation's devices. Cheap to clone.
#[derive(Clone)]
pub(crate) struct FormationPeerErrors {
    all: PeerErrors,
    org: OrgId,
    app: AppId,
    gaps: FormationGaps,
}

impl PeerErrors {
    /// Creates an empty list, which is published through `problems` and the gauge `count`.
    pub fn new(problems: ProblemRegistry, count: IntGauge) -> Self {
        Self { known: Arc::default(), duplicates: Arc::default(), problems, count }
    }

    pub(crate) fn of(&self, org: &OrgId, app: &AppId, gaps: FormationGaps) -> FormationPeerErrors {
        FormationPeerErrors { all: self.clone(), org: org.clone(), app: app.clone(), gaps }
    }

    fn change<T>(&self, change: impl FnOnce(&mut ByDevice) -> T) -> T {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let changed = change(&mut known);
        self.count.set(i64::try_from(known.len()).unwrap_or(i64::MAX));
        self.problems.report(ProblemKind::DEVICE_CONNECTIONS, describe(&known));
        changed
    }
}

impl FormationPeerErrors {
    /// Records why connecting to a device failed, and logs each reason once. An unreachable device isn't
    /// recorded, because devices routinely go offline.
    pub(crate) fn note(&self, peer: EndpointId, error: &LinkError) {
        let Some(advice) = advice(error) else {
            tracing::debug!(%error, %peer, "device is unreachable; retrying");
            return;
        };
        let reason = GapReason::HandshakeFailed;
        self.gaps.record_connection(reason, key(peer), &chain(error), Some(advice));
        if self.store_advice(peer, advice) {
            let org = &self.org;
            let app = &self.app;
            tracing::warn!(%org, %app, %peer, %error, advice, "failed to connect to device; retrying");
        }
    }

    /// Records a failed handshake for which there is no specific advice, and logs it once per device.
    pub(crate) fn handshake_failed(&self, peer: EndpointId, error: &LinkError) {
        let error = chain(error);
        if self.gaps.record_connection(GapReason::HandshakeFailed, key(peer), &error, None) {
            let org = &self.org;
            let app = &self.app;
            tracing::warn!(%org, %app, %peer, error, "handshake failed; check the device's app ID and secret");
        }
    }

    /// Records that a device's content is missing because the device isn't admitted.
    pub(crate) fn record_excluded(&self, peer: EndpointId, detail: &str, advice: &'static str) {
        self.gaps.record_connection(GapReason::DeviceRejected, key(peer), detail, Some(advice));
    }

    /// Records that the outbound policy allows none of a static peer's addresses, and logs it once.
    pub(crate) fn record_not_dialed(&self, peer: EndpointId, detail: &str) {
        let advice = "the outbound policy denies its address: add it to PEAT_OUTBOUND_ALLOW, or remove it from static_peers";
        self.record_excluded(peer, detail, advice);
        self.record_rejected(peer, advice);
    }

    /// Records that a device was rejected, and logs each reason once.
    pub(crate) fn record_rejected(&self, peer: EndpointId, advice: &'static str) {
        if self.store_advice(peer, advice) {
            let org = &self.org;
            let app = &self.app;
            tracing::warn!(%org, %app, %peer, advice, "rejected device");
        }
    }

    /// Stores the advice about a device. Returns whether the advice is new.
    fn store_advice(&self, peer: EndpointId, advice: &'static str) -> bool {
        let node = (self.org.clone(), self.app.clone(), peer);
        self.all.change(|known| {
            let has_room = known.len() < DEVICES_MAX || known.contains_key(&node);
            has_room && known.insert(node, advice) != Some(advice)
        })
    }

    /// Records which keys are in use at two addresses concurrently.
    pub(crate) fn record_duplicate_keys(&self, keys: &BTreeSet<EndpointId>) {
        let formation_id = (self.org.clone(), self.app.clone());
        let mut all = self.all.duplicates.lock().unwrap_or_else(PoisonError::into_inner);
        if keys.is_empty() {
            drop(all.remove(&formation_id))
        } else {
            drop(all.insert(formation_id, keys.clone()))
        }
        let org = &self.org;
        let app = &self.app;
        for peer in keys {
            tracing::error!(%org, %app, %peer, "two devices are using the same key");
        }
        let listed = all.iter().flat_map(|((org, app), keys)| {
            keys.iter().map(move |peer| format!("{peer} of {org}/{app}"))
        });
        let listed: Vec<String> = listed.take(LISTED_MAX).collect();
        let problem = (!listed.is_empty()).then(|| {
            format!(
                "a key is in use at two addresses at the same time, so it was copied: {}; revoke its certificate, \
                 and enroll the legitimate device with a new key",
                listed.join("; ")
            )
        });
        self.all.problems.report(ProblemKind::DUPLICATE_DEVICE_KEYS, problem);
    }

    /// Records that a device is connected.
    pub(crate) fn record_connected(&self, peer: EndpointId) {
        self.gaps.connected(key(peer));
        let node = (self.org.clone(), self.app.clone(), peer);
        self.all.change(|known| known.remove(&node));
    }

    /// Clears the errors of a formation that this node no longer observes.
    pub(crate) fn clear(&self) {
        self.all.change(|known| {
            known.retain(|(org, app, _), _| (org, app) != (&self.org, &self.app));
        });
        self.record_duplicate_keys(&BTreeSet::new());
    }
}

fn key(peer: EndpointId) -> PublicKey {
    PublicKey(*peer.as_bytes())
}

/// Returns the remedy for a device that is reachable but that the gateway can't connect to.
fn advice(error: &LinkError) -> Option<&'static str> {
    Some(match error {
        LinkError::Handshake(HandshakeError::WrongFormation { .. }) => {
            "start it with the formation's ID, or remove it from static_peers"
        }
        LinkError::Handshake(HandshakeError::Rejected) => WRONG_SECRET,
        LinkError::Refused { code, .. } if *code == u64::from(CLOSE_AUTH_FAILED) => WRONG_SECRET,
        LinkError::Refused { code, .. } if *code == u64::from(CLOSE_CERTIFICATE_REQUIRED) => {
            "it requires the gateway's certificate, which other devices in the mesh relay to it; if it has no \
             other peer, add the certificate to its bundle"
        }
        LinkError::Refused { code, .. } if *code == u64::from(CLOSE_NOT_A_MEMBER) => {
            "it admits only peers that it has discovered: register the gateway with it under the gateway's node name"
        }
        LinkError::Mute { .. } => {
            "it is waiting for the gateway to authenticate: if it is your device, add it to static_peers as name@host:port"
        }
        LinkError::Handshake(HandshakeError::Timeout { .. } | HandshakeError::Malformed { .. }) => {
            "it doesn't authenticate: start it with the formation's key, or add it to static_peers as name@host:port"
        }
        _ => return None,
    })
}

const WRONG_SECRET: &str =
    "it has a different formation secret: configure it with the output of `formation credentials`";

fn describe(known: &ByDevice) -> Option<String> {
    let listed: Vec<String> = known
        .iter()
        .take(LISTED_MAX)
        .map(|((org, app, peer), advice)| format!("{} of {org}/{app}: {advice}", peer.fmt_short()))
        .collect();
    let more = match known.len().saturating_sub(listed.len()) {
        0 => String::new(),
        more => format!("; {more} more"),
    };
    (!listed.is_empty()).then(|| format!("cannot connect to devices: {}{more}", listed.join("; ")))
}
