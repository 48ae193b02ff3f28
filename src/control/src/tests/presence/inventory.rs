//! Labels and selectors, for devices with and without certificates.

use peat_gateway_api_types::{DeviceLabels, InventoryUpdate};
use peat_gateway_state::record::PEERS_PER_FORMATION_MAX;

use super::*;

impl Site {
    async fn label(&self, name: &str, label: &str, value: &str) {
        let labels = [(label.to_owned(), Some(value.to_owned()))].into();
        let devices = vec![DeviceLabels { name: name.to_owned(), labels }];
        self.service
            .devices
            .update_inventory(&call(), IDS, InventoryUpdate { devices })
            .await
            .unwrap();
    }

    /// Returns the name and the state of each device that a selector matches.
    async fn select(&self, selector: &str) -> Vec<String> {
        let listed =
            self.service.devices.list(&call(), IDS, Some(selector)).await.unwrap().value.items;
        let mut found: Vec<_> = (listed.into_iter())
            .map(|one| format!("{} {}", one.node_id.as_deref().unwrap_or("-"), one.state))
            .collect();
        found.sort();
        found
    }

    async fn expect(
        &self,
        selector: &str,
        interval_ms: Option<u64>,
        mute_ms: Option<u64>,
    ) -> Result<(), Error> {
        let mut update = PresenceUpdate::default();
        update.selector = Some(selector.to_owned());
        update.interval_ms = interval_ms;
        update.mute_ms = mute_ms;
        self.service.devices.update_formation(&call(), IDS, update).await.map(drop)
    }
}

#[tokio::test]
async fn every_connected_device_is_listed_counted_and_awaited_by_a_rotation() {
    const DEVICES: usize = PEERS_PER_FORMATION_MAX + 76;
    let site = Site::start().await;
    for number in 0..DEVICES {
        let key = PublicKey::from_hex(&format!("{number:064x}")).unwrap();
        site.record(key, Some(unix_ms()), 0);
    }
    assert_eq!(site.summary().await.connected, DEVICES as u64);
    assert_eq!(site.select("@state = \"connected\"").await.len(), DEVICES);
    let changes = spec(json!({ "enrollment_policy": Policy::Controlled }));
    site.service.formations.update(&call(), IDS, None, changes).await.unwrap();
    let rotation = site.service.formations.rotate(&call(), IDS, RotationBody::default()).await;
    assert_eq!(rotation.unwrap().value.devices.len(), DEVICES);
}

#[tokio::test]
async fn labels_follow_a_device_that_gets_a_name_or_a_successor() {
    let mut site = Site::start().await;
    let old = site.key("old").await;
    site.visit(old, 1000).await;
    site.label(&old.to_string().to_uppercase(), "Team", "North").await;
    site.label(&old.to_string(), "serial", "1").await;
    site.advance(DAY_MS).await;
    // A listed key is no passing client.
    assert_eq!(site.select("TEAM eq \"north\"").await, ["- silent"]);
    site.certify("truck-1", old, 0).await;
    site.label("truck-1", "type", "truck").await;
    assert_eq!(site.select("team = \"north\" and type pr").await, ["truck-1 silent"]);

    site.label("truck-2", "serial", "2").await;
    assert_eq!(site.select("serial > 1").await, ["truck-2 not_enrolled"]);
    site.certify("truck-2", site.key("new").await, 0).await;
    let mut update = PresenceUpdate::default();
    update.replaces = Some("truck-1".to_owned());
    let new = site.service.devices.update_device(&call(), IDS, "truck-2", update).await.unwrap();
    assert_eq!(Vec::from_iter(new.value.presence.labels.into_values()), ["2", "North", "truck"]);
    assert_eq!(site.select("@name sw \"truck\"").await, ["truck-2 disconnected"]);

    let mut update = PresenceUpdate::default();
    update.unlink = Some("truck-1".to_owned());
    site.service.devices.update_device(&call(), IDS, "truck-2", update).await.unwrap();
    assert_eq!(site.select("serial = 1").await.concat().split(' ').next(), Some("truck-1"));
}

#[tokio::test]
async fn selector_applies_to_devices_that_enroll_or_are_labeled_later() {
    let mut site = Site::start().await;
    site.label("boat-1", "type", "boat").await;
    site.expect("type = \"boat\"", Some(DAY_MS), None).await.unwrap();
    site.expect("type pr", Some(2 * DAY_MS), None).await.unwrap();
    for name in ["boat-1", "boat-2"] {
        let key = site.key(name).await;
        site.certify(name, key, 0).await;
        site.visit(key, 1000).await;
    }
    site.advance(DAY_MS / 2).await;
    assert_eq!(site.select("@name pr").await, ["boat-1 disconnected", "boat-2 silent"]);
    site.advance(DAY_MS).await;
    assert_eq!(site.summary().await.silent, 2, "the shorter interval applies");

    site.expect("type=\"Boat\"", None, Some(DAY_MS)).await.unwrap();
    assert_eq!(site.summary().await.selectors.len(), 2, "another spelling is the same selector");
    assert_eq!(site.summary().await.muted, 1);
    site.label("boat-2", "type", "boat").await;
    assert_eq!(site.summary().await.muted, 2);
    let mistyped = site.expect("type = \"boot\"", None, Some(0)).await.unwrap_err();
    assert!(mistyped.detail.contains("type = \"boat\""), "{}", mistyped.detail);
    site.expect("TYPE eq \"boat\"", None, Some(0)).await.unwrap();
    assert_eq!(site.summary().await.muted, 0);
    assert!(site.expect("@state = \"silent\"", Some(DAY_MS), None).await.is_err());
}
