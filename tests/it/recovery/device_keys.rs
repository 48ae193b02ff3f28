//! A device outlives its key: through a rotation, and when other hardware takes its place.

use serde_json::{Value, json};

use super::{Device, Site, run};

const KEY: &str = "platforms:p";

impl Site {
    /// Starts a device that keeps its documents. Its key is derived from the secret in a file of credentials.
    fn with_state(&self, name: &str, file: &str) -> Device {
        self.device(
            name,
            &format!("--credentials {file} --state {name} --peer peat-gateway@{}", self.mesh),
        )
    }

    /// Has a device write a version while it is out of reach, and starts it again.
    async fn write_offline(&self, name: &str, file: &str, day: &str) -> Device {
        let mut device = self.device(name, &format!("--credentials {file} --state {name} -o json"));
        device.write(KEY, day);
        device.wait_logged(r#""written":1"#).await;
        device.switch_off();
        self.with_state(name, file)
    }

    async fn until_shown(&self, day: &str) {
        let is_shown = |one: &Value| one["content"]["day"] == day && one["diverged"] == false;
        self.until(&format!("document get field {KEY}"), is_shown).await;
        self.until("formation completeness", |all| all[0]["status"] == "complete").await;
    }

    /// Waits until the formation has exactly one device, which is connected, and returns it.
    async fn only_device(&self) -> Value {
        let is_one = |all: &Value| all[0]["state"] == "connected" && all[1].is_null();
        self.until("device list field", is_one).await[0].take()
    }
}

fn column(device: &Value, field: &str) -> Value {
    device["keys"].as_array().expect("a list").iter().map(|key| key[field].clone()).collect()
}

#[test]
fn rotated_device_stays_one_device_with_its_settings_and_its_documents() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        site.json("certificate certify unit-1 --formation field");
        site.export_credentials("old");
        let device = site.write_offline("unit-1", "old", "monday").await;
        site.until_shown("monday").await;
        site.json("device expect field --device unit-1 --every 1h");
        site.json("formation budget field --device unit-1 --per-hour 1MB");
        let before = site.only_device().await;

        site.json("formation rotate field --yes");
        site.until("device get field unit-1", |device| device["keys"][1].is_object()).await;
        site.export_credentials("new");
        device.switch_off();
        let _device = site.write_offline("unit-1", "new", "tuesday").await;
        site.until_shown("tuesday").await;
        site.until("formation rotation field", |rotation| rotation["waiting"] == 0).await;
        site.json("formation rotate field --finish");

        let after = site.only_device().await;
        assert_eq!(
            column(&after, "endpoint_id"),
            json!([before["endpoint_id"], after["endpoint_id"]])
        );
        assert_eq!(column(&after, "change"), json!(["reissued", null]));
        for setting in ["interval_ms", "hourly_budget_bytes", "node_id"] {
            assert!(after[setting] == before[setting] && !after[setting].is_null(), "{after:#}");
        }
        let by_old_key = site.json(&format!("device get field {}", before["endpoint_id"]));
        assert_eq!(by_old_key["endpoint_id"], after["endpoint_id"]);
    });
}

#[test]
fn stale_content_is_a_problem_until_an_operator_says_that_its_holder_was_replaced() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        site.json("certificate certify unit-1 --formation field");
        site.json("certificate certify unit-2 --formation field");
        site.export_credentials("secret");
        let lost = site.write_offline("unit-1", "secret", "monday").await;
        site.until_shown("monday").await;
        site.json("device expect field --device unit-1 --every 1h");
        lost.switch_off();

        let _spare = site.write_offline("unit-2", "secret", "tuesday").await;
        site.until("problems", |all| all.to_string().contains(KEY)).await;
        assert_eq!(site.cluster.any().read("/health").await["status"], "degraded");

        site.json("certificate revoke unit-1 --formation field");
        site.json("device replace field unit-1 unit-2");
        site.until_shown("tuesday").await;
        let device = site.only_device().await;
        assert_eq!(device["interval_ms"], 3_600_000);
        assert_eq!(column(&device, "node_id"), json!(["unit-1", "unit-2"]));
        assert_eq!(column(&device, "certificate"), json!(["revoked", "valid"]));
        assert!(site.json("audit list").to_string().contains("change_device_keys"));
        let printed = site.cli("device get field unit-2 --org acme -o table").stdout;
        assert!(printed.contains("replaced at") && printed.contains("revoked"), "{printed}");

        site.cli("device replace field unit-2 unit-2 --org acme").failed(4);
        site.json("device replace field unit-1 unit-2 --undo");
        assert_eq!(column(&site.only_device().await, "node_id"), json!(["unit-2"]));
    });
}

#[test]
fn device_that_is_only_relayed_can_become_silent_and_counts_as_moved() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        for name in ["base", "scout"] {
            site.json(&format!("certificate certify {name} --formation field"));
        }
        let address = format!("127.0.0.1:{}", crate::support::ports::free());
        let start = |file: &str| {
            site.export_credentials(file);
            let base =
                format!("--credentials {file} --bind {address} --peer peat-gateway@{}", site.mesh);
            (
                site.device("base", &base),
                site.device("scout", &format!("--credentials {file} --peer base@{address}")),
            )
        };
        let (base, mut scout) = start("old");
        site.receives(&mut scout, "platforms:scout").await;
        site.json("device expect field --device scout --every 10s");
        site.until("device get field scout", |scout| {
            scout["state"] == "silent" && scout["last_contact"].is_u64()
        })
        .await;

        site.json("formation rotate field --yes");
        site.until("device get field scout", |device| device["keys"][1].is_object()).await;
        drop((base, scout));
        let (_base, scout) = start("new");
        let scout = std::cell::RefCell::new(scout);
        let rotation = site.until("formation rotation field", |rotation| {
            scout.borrow_mut().write("platforms:scout", &fastrand::u64(..).to_string());
            rotation["waiting"] == 0
        });
        let rotation = rotation.await;
        let is_relayed = |one: &Value| one["node_id"] == "scout" && one["via"].is_string();
        assert!(rotation["devices"].as_array().unwrap().iter().any(is_relayed), "{rotation:#}");
    });
}
