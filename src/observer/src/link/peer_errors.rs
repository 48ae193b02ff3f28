//! Tracks devices that are reachable but that the gateway can't connect to, with a remedy for each.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use peat_gateway_api_types::GapReason;
use peat_gateway_host::causes::chain;
use peat_gateway_host::problems::{Diagnosis, ProblemKind, ProblemRegistry};
use peat_gateway_mesh::endpoint::{
    CLOSE_AUTH_FAILED, CLOSE_CERTIFICATE_REQUIRED, CLOSE_NOT_A_MEMBER, LinkError,
};
use peat_gateway_mesh::handshake::HandshakeError;
use peat_gateway_mesh::identity::EndpointId;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use prometheus::IntGauge;

use crate::advice::Advice;
use crate::gaps::FormationGaps;

/// Maximum number of devices listed for one reason.
const LISTED_MAX: usize = 3;
/// Maximum number of tracked devices. Further ones are ignored.
const DEVICES_MAX: usize = 1000;

/// Keys that are in use at two addresses concurrently, by formation.
type DuplicateKeys = BTreeMap<(OrgId, AppId), BTreeSet<EndpointId>>;
type ByDevice = BTreeMap<(OrgId, AppId, EndpointId), Advice>;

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
        self.problems.diagnose(ProblemKind::DEVICE_CONNECTIONS, diagnose(&known));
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
        let detail = format!("{}: {}", advice.cause, chain(error));
        self.gaps.record_connection(reason, key(peer), &detail, Some(advice.remedy));
        if self.store_advice(peer, advice) {
            let org = &self.org;
            let app = &self.app;
            tracing::warn!(%org, %app, %peer, %error, %advice, "failed to connect to device; retrying");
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
    pub(crate) fn record_excluded(&self, peer: EndpointId, detail: &str, advice: Advice) {
        self.gaps.record_connection(
            GapReason::DeviceRejected,
            key(peer),
            detail,
            Some(advice.remedy),
        );
    }

    /// Records that the outbound policy allows none of a static peer's addresses, and logs it once.
    pub(crate) fn record_not_dialed(&self, peer: EndpointId, detail: &str) {
        self.record_excluded(peer, detail, Advice::ADDRESS_DENIED);
        self.record_rejected(peer, Advice::ADDRESS_DENIED);
    }

    /// Records that a device was rejected, and logs each reason once.
    pub(crate) fn record_rejected(&self, peer: EndpointId, advice: Advice) {
        if self.store_advice(peer, advice) {
            let org = &self.org;
            let app = &self.app;
            tracing::warn!(%org, %app, %peer, %advice, "rejected device");
        }
    }

    /// Stores the advice about a device. Returns whether the advice is new.
    fn store_advice(&self, peer: EndpointId, advice: Advice) -> bool {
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
            Diagnosis::new(
                format!(
                    "a key is in use at two addresses at the same time, so it was copied: {}",
                    listed.join(", ")
                ),
                "revoke its certificate, and enroll the legitimate device with a new key",
            )
        });
        self.all.problems.diagnose(ProblemKind::DUPLICATE_DEVICE_KEYS, problem);
    }

    /// Records that a device is connected.
    pub(crate) fn record_connected(&self, peer: EndpointId) {
        self.gaps.connected(key(peer), std::time::Instant::now());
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

/// Returns the advice about a device that is reachable but that the gateway can't connect to.
fn advice(error: &LinkError) -> Option<Advice> {
    Some(match error {
        LinkError::Handshake(HandshakeError::WrongFormation { .. }) => Advice::WRONG_FORMATION,
        LinkError::Handshake(HandshakeError::Rejected) => Advice::WRONG_SECRET,
        LinkError::Rejected { code, .. } if *code == u64::from(CLOSE_AUTH_FAILED) => {
            Advice::WRONG_SECRET
        }
        LinkError::Rejected { code, .. } if *code == u64::from(CLOSE_CERTIFICATE_REQUIRED) => {
            Advice::GATEWAY_CERTIFICATE_UNKNOWN
        }
        LinkError::Rejected { code, .. } if *code == u64::from(CLOSE_NOT_A_MEMBER) => {
            Advice::GATEWAY_UNDISCOVERED
        }
        LinkError::Mute { .. } => Advice::WAITING_FOR_GATEWAY,
        LinkError::Handshake(HandshakeError::Timeout { .. } | HandshakeError::Malformed { .. }) => {
            Advice::NOT_AUTHENTICATING
        }
        _ => return None,
    })
}

/// Describes the devices by reason, so that each reason has its remedy however many devices there are.
fn diagnose(known: &ByDevice) -> Option<Diagnosis> {
    let mut by_reason = BTreeMap::<Advice, Vec<_>>::new();
    for (device, advice) in known {
        by_reason.entry(*advice).or_default().push(device);
    }
    let causes = by_reason.iter().map(|(advice, devices)| {
        let listed = devices
            .iter()
            .take(LISTED_MAX)
            .map(|(org, app, peer)| format!("{} of {org}/{app}", peer.fmt_short()));
        let listed = Vec::from_iter(listed).join(", ");
        match devices.len().saturating_sub(LISTED_MAX) {
            0 => format!("{listed} ({})", advice.cause),
            more => format!("{listed} and {more} more ({})", advice.cause),
        }
    });
    let cause = format!("cannot connect to devices: {}", Vec::from_iter(causes).join(", "));
    let remedy = match Vec::from_iter(by_reason.keys())[..] {
        [] => return None,
        [only] => only.remedy.to_owned(),
        ref several => Vec::from_iter(several.iter().map(ToString::to_string)).join("; "),
    };
    Some(Diagnosis::new(cause, remedy))
}

#[cfg(test)]
mod tests {
    use peat_gateway_mesh::identity::SecretKey;

    use super::*;

    #[test]
    fn remedy_covers_every_reason_however_many_devices_there_are() {
        let mut known = ByDevice::new();
        assert_eq!(diagnose(&known), None);
        let mut add = |seed: u8, advice| {
            let peer = SecretKey::from_bytes(&[seed; 32]).public();
            known.insert((OrgId::from_trusted("acme"), AppId::from_trusted("field"), peer), advice);
            diagnose(&known).unwrap()
        };
        for count in 1..=20 {
            let Diagnosis { cause, remedy } = add(count, Advice::NO_CERTIFICATE);
            assert_eq!(remedy.unwrap(), Advice::NO_CERTIFICATE.remedy);
            assert_eq!(cause.contains(" more "), usize::from(count) > LISTED_MAX, "{cause}");
        }
        let Diagnosis { cause, remedy } = add(99, Advice::WRONG_SECRET);
        let remedy = remedy.unwrap();
        for advice in [Advice::NO_CERTIFICATE, Advice::WRONG_SECRET] {
            assert!(cause.contains(advice.cause), "{cause}");
            assert!(remedy.contains(advice.remedy), "{remedy}");
        }
    }
}
