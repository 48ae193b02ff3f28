//! The ceiling on the traffic of an idle device (INV-18). Each device has a namespace, so no packet can bypass
//! its link.

use std::time::Duration;

use peat_gateway_harness::link::{Shape, ShapedLink};
use peat_gateway_harness::routed_link;
use serde_json::json;

use super::scenario;
use crate::support::net::Network;
use crate::support::site::{Device, Site};

/// Maximum traffic of an idle link in bytes per minute, with IP and UDP headers. It covers both directions, because a
/// small request can make a device send a lot.
const IDLE_BYTES_PER_MINUTE_MAX: u64 = 4000;
/// A little more than a minute, so that it includes whatever happens once a minute.
const WINDOW_SECONDS: usize = 62;
/// The first windows still include the end of a device's first contact.
const WINDOWS_MAX: usize = 120;
const TRACKS: usize = 150;

/// A device that behaves like peat-node, and its link.
struct Unit {
    number: usize,
    link: ShapedLink,
    device: Option<Device>,
}

impl Unit {
    /// Starts the device with the formation's current secret, at the same address as before.
    async fn start(&mut self, site: &Site, network: &Network, key: &str) {
        self.device.take().into_iter().for_each(Device::switch_off);
        let name = format!("unit-{}", self.number);
        let bind = self.link.device_bind();
        site.export_credentials(&name);
        let gateway = self.link.route_to(site.mesh.parse().expect("an address")).expect("a route");
        let options = format!(
            "--credentials {name} --state {name}.state --bind {bind} --peer peat-gateway@{gateway} \
             --like peat-node --failures 1000000"
        );
        let device = site.device_in(&network.enter(self.number).join(" "), &name, &options);
        site.receives(self.device.insert(device), key).await;
    }
}

/// Waits for a sliding window in which every link stays below the ceiling.
async fn assert_quiet(site: &Site, units: &[Unit], when: &str) {
    site.until("formation completeness", |all| all[0]["status"] == "complete").await;
    let mut samples = Vec::<Vec<u64>>::new();
    let mut rates = Vec::new();
    for second in 0..WINDOW_SECONDS + WINDOWS_MAX {
        samples.push(units.iter().map(|unit| unit.link.traffic().total()).collect());
        if let Some(start) = second.checked_sub(WINDOW_SECONDS) {
            let bytes = samples[second].iter().zip(&samples[start]).map(|(now, then)| now - then);
            rates = bytes.map(|bytes| bytes * 60 / WINDOW_SECONDS as u64).collect();
            // Without any traffic, a device isn't connected.
            if rates.iter().all(|rate| (1..=IDLE_BYTES_PER_MINUTE_MAX).contains(rate)) {
                return println!("bytes per minute {when}: {rates:?}");
            }
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    panic!("bytes per minute on each idle link {when}: {rates:?}");
}

#[test]
fn idle_devices_stay_below_the_ceiling_with_the_preset_and_through_a_rotation() {
    let test = "idle_devices_stay_below_the_ceiling_with_the_preset_and_through_a_rotation";
    let routed = Shape::radio(256_000, 0.0);
    let mut nat = Shape::radio(256_000, 0.0);
    nat.has_nat = true;
    let shapes = [Shape::UNLIMITED, routed, nat, routed, nat];
    scenario(&format!("{}::{test}", module_path!()), shapes.len(), |network| async move {
        let site = Site::start(1, Vec::new()).await;
        site.json("formation policy preset field --yes");
        site.json("formation update field --mesh-access secret");
        let mut units = Vec::new();
        for (number, shape) in (1..).zip(shapes) {
            // Nothing links the keys of a device without a certificate, so its old one is still dialed.
            if number != 2 {
                site.json(&format!("certificate certify unit-{number} --formation field"));
            }
            let link = routed_link(shape, network.binder(number)).expect("a link");
            let mut unit = Unit { number, link, device: None };
            unit.start(&site, &network, &format!("cells:{number}")).await;
            units.push(unit);
        }
        let local = units[0].device.as_mut().expect("a device");
        for track in 0..TRACKS {
            local.send(&json!({"key": format!("tracks:{track}"), "fields": {"n": track}}));
        }
        site.until("formation get field", |field| field["documents"] == TRACKS + shapes.len())
            .await;

        site.json("formation rotate field --yes");
        for unit in &mut units[..3] {
            unit.start(&site, &network, &format!("reports:{}", unit.number)).await;
        }
        assert_quiet(&site, &units, "during the rotation").await;

        for unit in &mut units[3..] {
            unit.start(&site, &network, &format!("reports:{}", unit.number)).await;
        }
        site.json("formation rotate field --finish --yes");
        assert_quiet(&site, &units, "after the rotation").await;
    });
}
