//! The states of devices without certificates, on a virtual clock.

mod inventory;

use automerge::AutoCommit;
use peat_gateway_api_types::{FormationPresence, PresenceUpdate, RotationBody};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::virtual_clock::VirtualClock;
use peat_gateway_state::command::{Command, LinkChange, RecordPeers, ReportLinks, ReportPresence};
use peat_gateway_state::ids::{DocumentKey, PublicKey};
use peat_gateway_state::record::{
    Formation, LinkReport, Peer, PeerLink, SealedSecret, Tier, permission,
};
use peat_gateway_state::{Space, codec, keys};

use super::events::{change_at, with_formation};
use super::*;
use crate::devices::monitor::{Observed, look};
use crate::devices::roster::Roster;
use crate::enrollment::certificates::NewCertificate;

const IDS: (&str, &str) = ("acme", "alpha");
const INTERVAL_MS: u64 = 30_000;
const DAY_MS: u64 = 86_400_000;

/// A formation with a contact interval and the heartbeat collection `nodes`, and the leader's monitor.
struct Site {
    service: Service,
    cluster: Arc<Memory>,
    clock: VirtualClock,
    observed: Observed,
}

impl Site {
    async fn start() -> Self {
        let clock = VirtualClock::new(unix_ms());
        clock.inject();
        let (service, cluster) = with_formation().await;
        let mut update = PresenceUpdate::default();
        update.interval_ms = Some(INTERVAL_MS);
        update.heartbeat_collection = Some("nodes".to_owned());
        service.devices.update_formation(&call(), IDS, update).await.unwrap();
        let mut site = Self { service, cluster, clock, observed: Observed::new() };
        site.advance(0).await;
        site
    }

    fn formation(&self) -> Formation {
        query::active_formations(&*self.cluster.view()).unwrap().remove(0)
    }

    async fn key(&self, name: &str) -> PublicKey {
        self.service.formations.derive_device_key(&call(), IDS, name).await.unwrap()
    }

    fn heartbeat(&self, id: &str) {
        change_at(&self.cluster, &format!("nodes:{id}"), &mut AutoCommit::new(), 1);
    }

    /// Records a peer as the observer does. Without `since`, it has just disconnected.
    fn record(&self, key: PublicKey, since: Option<u64>, outstanding: u64) {
        let fence = self.cluster.fence();
        let peer = Peer {
            peer_id: key.to_string(),
            addresses: vec!["192.0.2.1:5".to_owned()],
            last_seen: unix_ms(),
            dialect: None,
            documents_behind: Some(outstanding),
            link: since.zip(fence.epoch).map(|(since, epoch)| PeerLink { since, epoch }),
            uncertified: Some(true),
        };
        let Formation { org_id, app_id, .. } = self.formation();
        let peers = vec![peer];
        self.cluster.lead(Command::RecordPeers(RecordPeers { fence, org_id, app_id, peers }));
    }

    fn connect(&self, key: PublicKey) {
        self.record(key, Some(unix_ms()), 0);
        self.report(key, |report| report.connections += 1);
    }

    fn report(&self, key: PublicKey, change: impl FnOnce(&mut LinkReport)) {
        let Formation { org_id, app_id, .. } = self.formation();
        let mut report = query::link_report(&*self.cluster.view(), &org_id, &app_id, &key).unwrap();
        change(&mut report);
        let command = ReportLinks::new(self.cluster.fence(), (org_id, app_id), vec![(key, report)]);
        self.cluster.lead(Command::ReportLinks(command));
    }

    async fn visit(&mut self, key: PublicKey, ms: u64) {
        self.connect(key);
        self.advance(ms).await;
        self.record(key, None, 0);
    }

    /// Lets the monitor look before and after some time, and returns how many transitions it has reported.
    async fn advance(&mut self, ms: u64) -> usize {
        let mut count = 0;
        for step in [0, ms] {
            self.clock.advance(step);
            let rosters = self.service.devices.active_rosters().await.unwrap();
            let (observed, reports) =
                look(&*self.cluster.view(), &rosters, &self.observed).unwrap();
            self.observed = observed;
            for (formation, transitions) in reports {
                count += transitions.len();
                let command = ReportPresence::new(self.cluster.fence(), formation, transitions);
                self.cluster.lead(Command::ReportPresence(command));
            }
        }
        count
    }

    async fn roster(&self) -> Roster {
        let rosters = self.service.devices.active_rosters().await.unwrap();
        rosters.read(&*self.cluster.view(), self.formation(), unix_ms()).unwrap()
    }

    /// Returns each device's name, state and reason. A device without a name is `-`.
    async fn states(&self) -> Vec<String> {
        let roster = self.roster().await;
        let mut states = Vec::new();
        for device in &roster.devices {
            let name = Some(device.name()).filter(|name| *name != device.key.to_string());
            let name = name.as_deref().unwrap_or("-");
            let reason = roster.reason(device).map_or("", |reason| reason.word());
            states
                .push(format!("{name} {} {reason}", roster.state(device).word()).trim().to_owned());
        }
        states.sort();
        states
    }

    async fn summary(&self) -> FormationPresence {
        self.roster().await.summary()
    }

    fn is_dialed(&self, key: PublicKey) -> bool {
        let view = self.cluster.view();
        !self.service.formations.is_passing_client(&*view, &self.formation(), &key).unwrap()
    }

    async fn certify(&self, name: &str, key: PublicKey, validity_ms: u64) {
        let new = NewCertificate {
            node_id: name.to_owned(),
            key,
            tier: Tier::Edge,
            permissions: permission::RELAY,
            validity_ms: Some(validity_ms),
        };
        self.service.certificates.issue(&call(), "acme", "alpha", new).await.unwrap();
    }

    /// Makes every attempt to decrypt the shared key fail.
    fn lose_shared_key(&self) {
        let Formation { org_id, app_id, .. } = self.formation();
        let sealed = query::genesis(&*self.cluster.view(), &org_id, &app_id).unwrap().unwrap();
        let row = codec::encode(&SealedSecret { envelope: vec![0; 8], ..sealed });
        self.cluster.put_back(Space::Genesis, keys::formation(&org_id, &app_id), row);
    }
}

#[tokio::test]
async fn heartbeat_names_a_device_whatever_its_certificate_and_its_path() {
    let mut site = Site::start().await;
    site.connect(site.key("direct").await);
    site.connect(site.key("adopted").await);
    site.certify("device-0", site.key("adopted").await, 0).await;
    for name in ["direct", "adopted", "relayed"] {
        site.heartbeat(name);
    }
    site.advance(INTERVAL_MS).await;
    assert_eq!(
        site.states().await,
        ["device-0 connected", "direct connected", "relayed disconnected"]
    );
    site.advance(INTERVAL_MS + 1).await;
    assert_eq!(
        site.states().await,
        [
            "device-0 silent heartbeat_overdue",
            "direct silent heartbeat_overdue",
            "relayed silent contact_overdue"
        ]
    );
    let found = site.service.devices.get(&call(), IDS, "direct").await.unwrap().value.presence;
    assert_eq!(found.endpoint_id, site.key("direct").await.to_string());
    assert_eq!(found.keys[0].certificate.as_deref(), Some("none"));

    let mut update = PresenceUpdate::default();
    update.retired = Some(true);
    let error = site.service.devices.update_device(&call(), IDS, "relayed", update).await;
    assert!(error.unwrap_err().detail.contains("certify it first"));
}

#[tokio::test]
async fn heartbeat_of_a_certified_node_id_adds_no_second_device() {
    let mut site = Site::start().await;
    let own_key = site.key("another seed").await;
    site.certify("unit-1", own_key, 0).await;
    site.heartbeat("unit-1");
    site.advance(0).await;
    assert_eq!(site.states().await, ["unit-1 disconnected"]);
}

#[tokio::test]
async fn name_follows_its_device_through_a_rotation() {
    let mut site = Site::start().await;
    let old = site.key("unit-1").await;
    site.heartbeat("unit-1");
    site.visit(old, 180_000).await;
    let changes = spec(json!({ "enrollment_policy": Policy::Controlled }));
    site.service.formations.update(&call(), ("acme", "alpha"), None, changes).await.unwrap();
    site.service.formations.rotate(&call(), IDS, RotationBody::default()).await.unwrap();
    assert_eq!(site.states().await, ["unit-1 silent heartbeat_overdue"]);
    site.advance(INTERVAL_MS).await;
    site.connect(site.key("unit-1").await);
    site.advance(INTERVAL_MS).await;
    assert_eq!(site.states().await, ["- disconnected former_key", "unit-1 connected"]);
}

#[tokio::test]
async fn known_names_need_no_shared_key_and_a_node_without_it_changes_no_state() {
    let mut site = Site::start().await;
    site.connect(site.key("direct").await);
    site.heartbeat("direct");
    site.heartbeat("relayed");
    site.advance(2 * INTERVAL_MS + 1).await;
    let before = site.states().await;
    site.lose_shared_key();
    assert_eq!(site.states().await, before);

    site.service = Service::over(site.cluster.clone(), keyring(), Settings::default());
    assert_eq!(site.advance(INTERVAL_MS).await, 0);
    assert_eq!(site.states().await, ["- silent heartbeat_overdue"]);
}

/// Wherever a visit falls within a clock minute, and however long ago it was.
#[tokio::test]
async fn key_passes_within_one_minute_and_has_stayed_after_two() {
    for offset_ms in [0, 1, 30_000, 59_999] {
        for visit_ms in [0, 5_000, 60_000, 120_000, 170_000] {
            let mut site = Site::start().await;
            site.advance(60_000 - unix_ms() % 60_000 + offset_ms).await;
            let key = site.key("tool").await;
            site.visit(key, visit_ms).await;
            let has_stayed = visit_ms > 60_000;
            let expected = if has_stayed {
                "- silent contact_overdue"
            } else {
                "- disconnected passing_client"
            };
            for absence_ms in [2 * INTERVAL_MS, 30 * DAY_MS] {
                site.advance(absence_ms).await;
                assert_eq!(site.states().await, [expected], "{offset_ms} {visit_ms}");
                assert_eq!(site.is_dialed(key), has_stayed);
            }
        }
    }
}

#[tokio::test]
async fn contact_is_expected_of_a_brief_visitor_on_each_of_the_grounds() {
    for grounds in [
        "certified",
        "heartbeat",
        "heartbeat by key",
        "static peer",
        "static peer by key",
        "own interval",
        "returned",
        "outstanding",
    ] {
        let mut site = Site::start().await;
        let key = site.key("unit-1").await;
        site.visit(key, 1000).await;
        assert!(!site.is_dialed(key));
        match grounds {
            "certified" => site.certify("unit-1", key, 0).await,
            "heartbeat" => site.heartbeat("unit-1"),
            "heartbeat by key" => site.heartbeat(&key.to_string()),
            "static peer" | "static peer by key" => {
                let id = if grounds == "static peer" { "unit-1".into() } else { key.to_string() };
                let static_peers = [format!("{id}@192.0.2.1:5")];
                let changes = spec(json!({ "static_peers": static_peers }));
                site.service
                    .formations
                    .update(&call(), ("acme", "alpha"), None, changes)
                    .await
                    .unwrap();
            }
            "own interval" => {
                let mut update = PresenceUpdate::default();
                update.interval_ms = Some(INTERVAL_MS);
                let id = key.to_string();
                site.service.devices.update_device(&call(), IDS, &id, update).await.unwrap();
            }
            "returned" => site.visit(key, 1000).await,
            _ => site.record(key, None, 3),
        }
        site.advance(DAY_MS).await;
        let reason =
            if grounds == "outstanding" { "documents_outstanding" } else { "contact_overdue" };
        let states = site.states().await;
        assert_eq!(states.len(), 1, "{grounds}");
        assert!(states[0].ends_with(&format!("silent {reason}")), "{grounds}: {states:?}");
        assert!(site.is_dialed(key), "{grounds}");
    }
}

#[tokio::test]
async fn client_that_left_before_its_check_passes_unless_a_missing_document_is_named() {
    let mut site = Site::start().await;
    let key = site.key("tool").await;
    site.connect(key);
    site.record(key, None, 1);
    site.advance(DAY_MS).await;
    assert_eq!(site.states().await, ["- disconnected passing_client"]);
    assert!(!site.is_dialed(key));

    site.report(key, |report| {
        report.outstanding_sample = Some(vec![DocumentKey::from_trusted("commands:1")]);
    });
    site.advance(0).await;
    assert_eq!(site.states().await, ["- silent documents_outstanding"]);
    assert!(site.is_dialed(key));

    site.service.links.change(&call(), IDS, None, LinkChange::Dismiss).await.unwrap();
    site.advance(0).await;
    assert_eq!(site.states().await, ["- disconnected passing_client"]);
}

#[tokio::test]
async fn formation_is_not_lost_when_a_passing_client_leaves() {
    let mut site = Site::start().await;
    let mut update = PresenceUpdate::default();
    update.interval_ms = Some(0);
    site.service.devices.update_formation(&call(), IDS, update).await.unwrap();
    let key = site.key("tool").await;
    site.visit(key, 1000).await;
    site.advance(DAY_MS).await;
    assert_eq!(site.summary().await.lost_since, None);
    site.visit(key, 1000).await;
    site.advance(DAY_MS).await;
    assert!(site.summary().await.lost_since.is_some());
}

#[tokio::test]
async fn only_a_certificate_that_has_expired_is_the_reason_for_a_silence() {
    let mut site = Site::start().await;
    for (name, validity_ms) in [("expiring", DAY_MS), ("lasting", 0)] {
        let key = site.key(name).await;
        site.certify(name, key, validity_ms).await;
        site.visit(key, 1000).await;
    }
    site.advance(2 * DAY_MS).await;
    assert_eq!(
        site.states().await,
        ["expiring silent certificate_expired", "lasting silent contact_overdue"]
    );
}

/// The monitor may look at any moment of a visit, or at none, and the device may be retired at any of them.
#[tokio::test]
async fn only_a_later_visit_ends_a_retirement() {
    const LATER_MS: u64 = 20_000;
    for (looks, retired_at) in (0..8).flat_map(|looks| (0..3).map(move |at| (looks, at))) {
        let mut site = Site::start().await;
        let key = site.key("unit").await;
        site.certify("unit", key, 0).await;
        for moment in 0..3 {
            match moment {
                0 => site.connect(key),
                1 => site.record(key, None, 0),
                _ => site.clock.advance(1000),
            }
            if moment == retired_at {
                let mut update = PresenceUpdate::default();
                update.retired = Some(true);
                site.service.devices.update_device(&call(), IDS, "unit", update).await.unwrap();
            }
            if looks & (1 << moment) != 0 {
                site.advance(0).await;
            }
        }
        site.advance(LATER_MS).await;
        assert_eq!(site.states().await, ["unit retired"], "{looks:03b}, {retired_at}");
        site.visit(key, 1000).await;
        site.advance(LATER_MS).await;
        assert_eq!(site.states().await, ["unit disconnected"], "{looks:03b}, {retired_at}");
    }
}
