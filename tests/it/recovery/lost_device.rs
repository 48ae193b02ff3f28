//! Rotating a formation's credentials, as in "Respond to a lost device" and in an emergency.

use std::fs;

use serde_json::Value;

use super::{Device, Site, run};
use crate::support::cli::text;
use crate::support::runbook::blocks;

impl Site {
    fn secret_of(&self, name: &str) -> Vec<u8> {
        fs::read(self.operator.folder.join(name).join("formation.secret"))
            .expect("the device's secret")
    }

    fn enroll_over_http(&self, name: &str) -> Device {
        let token = self.json(&format!("token create field --label {name} --uses 1"));
        fs::write(self.operator.folder.join("token"), token["token"].as_str().expect("a token"))
            .expect("written");
        let url = &self.operator.url;
        self.device(
            name,
            &format!(
                "--enroll-url {url} --org acme --formation field --token-file token --state {name}"
            ),
        )
    }
}

fn waiting(rotation: &Value) -> Vec<&str> {
    let devices = rotation["devices"].as_array().into_iter().flatten();
    devices
        .filter(|one| one["moved"] == false)
        .map(|one| one["node_id"].as_str().unwrap_or("?"))
        .collect()
}

#[test]
fn the_runbook_locks_a_lost_device_out_with_a_failover_at_every_step() {
    run(async || {
        let backups = tempfile::tempdir().expect("a directory");
        let mut site =
            Site::start(3, vec![("PEAT_BACKUP_DIR", text(backups.path()).to_owned())]).await;
        site.json("certificate certify unit-3 --formation field");
        site.export_credentials("old");
        let mut enrolled = site.join("unit-1", "");
        let mut lost = site.join("unit-2", "");
        let mut derived = site.with_credentials("unit-3", "old");
        for (device, key) in
            [(&mut enrolled, "orders:1"), (&mut lost, "orders:2"), (&mut derived, "orders:3")]
        {
            site.receives(device, key).await;
        }
        let before = site.json("formation get field");
        let old_secret = site.secret_of("unit-1");
        let [revoke, rotate, settings, status, finish] = &blocks("lost-device.md")[..] else {
            panic!("five steps")
        };

        assert!(site.operator.run(revoke).stderr.contains("formation rotate field"));
        site.operator.run(rotate);
        site.fail_over().await;
        site.receives(&mut enrolled, "orders:old-enrolled").await;
        site.receives(&mut derived, "orders:old-derived").await;
        let rotation = site.json("formation rotation field");
        assert_eq!(waiting(&rotation), ["unit-1", "unit-3"], "{rotation:#}");
        assert!(
            site.cli("formation rotate field --org acme --finish").failed(4).contains("unit-3")
        );
        assert!(site.cli("formation rotate field --org acme").failed(4).contains("in progress"));

        drop((enrolled, lost));
        let mut enrolled = site.join("unit-1", "--renew");
        let lost = site.join("unit-2", "--renew");
        site.receives(&mut enrolled, "orders:new-enrolled").await;
        lost.wait_logged("failed to renew").await;
        assert!(site.secret_of("unit-1") != old_secret && site.secret_of("unit-2") == old_secret);
        site.fail_over().await;
        site.receives(&mut derived, "orders:side-by-side").await;

        site.operator.run(settings);
        let printed =
            fs::read_to_string(site.operator.folder.join("unit-3.env")).expect("the settings");
        assert!(
            printed.contains(site.json("formation gateway field")["gateway_id"].as_str().unwrap()),
            "{printed}"
        );
        drop(derived);
        site.export_credentials("new");
        let mut derived = site.with_credentials("unit-3", "new");
        site.receives(&mut derived, "orders:new-derived").await;
        site.until("formation rotation field", |rotation| {
            rotation["waiting"] == 0 && rotation["moved"] == 2
        })
        .await;
        site.operator.run(status);
        site.operator.run(finish);
        site.fail_over().await;

        // The captured secret, under the name of a device that is still a member.
        let mut impostor = site.with_credentials("unit-3", "old");
        impostor.write("orders:forged", "today");
        site.receives(&mut enrolled, "orders:last-enrolled").await;
        site.receives(&mut derived, "orders:last-derived").await;
        impostor.wait_logged("not connected").await;
        assert!(site.has("orders:2") && !site.has("orders:forged"));
        assert_eq!(site.json("formation get field")["mesh_id"], before["mesh_id"]);
        site.json("audit verify");
    });
}

#[test]
fn an_emergency_ends_the_old_secret_and_authority_at_once_and_needs_a_second_person() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let mut over_http = site.enroll_over_http("drone");
        let mut joined = site.join("truck", "");
        site.receives(&mut over_http, "orders:1").await;
        site.receives(&mut joined, "orders:2").await;
        let issuer = |name: &str| {
            site.json(&format!("certificate get {name} --formation field"))["issuer"].clone()
        };
        let old_secret = site.secret_of("truck");
        let old_issuer = issuer("truck");
        assert!(old_issuer.is_string());

        let rotation = site.json("formation rotate field --secret --authority --emergency");
        assert_eq!((&rotation["in_progress"], &rotation["generation"]), (&false.into(), &2.into()));
        // Both are locked out, and renew by themselves.
        for (device, name) in [(&mut over_http, "drone"), (&mut joined, "truck")] {
            device.wait_logged("not connected").await;
            site.receives(device, &format!("orders:{name}")).await;
            assert!(site.secret_of(name) != old_secret && issuer(name) != old_issuer, "{name}");
        }

        site.json("formation rotate field --authority");
        site.receives(&mut joined, "orders:old-authority").await;
        site.json("approval rule on");
        for options in ["--finish --yes", "--emergency"] {
            let refused = site.cli(&format!("formation rotate field --org acme {options}"));
            assert!(refused.code != 0 && refused.stderr.contains("approval"), "{refused:?}");
        }
        assert_eq!(site.json("formation rotation field")["in_progress"], true);
    });
}

/// A device used to count as moved once its renewal was committed, so `--finish` locked it out without a warning.
#[test]
fn a_device_that_has_renewed_still_waits_until_it_connects_with_the_new_secret() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let token = site.json("token create field --label unit --uses 1");
        fs::write(site.operator.folder.join("token"), token["token"].as_str().unwrap()).unwrap();
        let enrolled = site
            .json("enrollment request unit --formation field --key-file key --token-file token");
        fs::write(site.operator.folder.join("unit.json"), enrolled.to_string()).unwrap();
        site.json("formation rotate field");
        let serial = || site.json("certificate get unit --formation field")["serial"].as_u64();
        let before = serial();
        site.json("enrollment renew --formation field --key-file key --certificate-file unit.json");
        assert!(serial() > before);

        let rotation = site.json("formation rotation field");
        assert_eq!(
            (waiting(&rotation), &rotation["devices"][0]["renews"]),
            (vec!["unit"], &true.into())
        );
        assert!(site.cli("formation rotate field --org acme --finish").failed(4).contains("unit"));
        site.json("formation update field --shares-secret false");
        assert_eq!(site.json("formation rotation field")["devices"][0]["renews"], false);
    });
}

/// The emergency used to drop the endpoint ID at which the devices that hadn't moved yet renew.
#[test]
fn after_an_emergency_during_a_rotation_moved_and_waiting_devices_return_and_no_revoked_one() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let names = ["waiting", "moved", "lost"];
        for name in names {
            let mut device = site.join(name, "");
            site.receives(&mut device, &format!("orders:{name}-before")).await;
            device.switch_off();
        }
        site.json("certificate revoke lost --formation field --reason lost");
        site.json("formation rotate field");
        let mut moved = site.join("moved", "--renew");
        site.receives(&mut moved, "orders:moved-during").await;
        let ended = names.map(|name| site.secret_of(name));
        assert_ne!(ended[0], ended[1]);

        site.json("formation rotate field --emergency");
        let mut waiting = site.join("waiting", "");
        moved.wait_logged("not connected").await;
        for (device, name) in [(&mut waiting, "waiting"), (&mut moved, "moved")] {
            site.receives(device, &format!("orders:{name}-after")).await;
            assert!(!ended.contains(&site.secret_of(name)), "{name}");
        }
        let lost = site.join("lost", "--renew");
        lost.wait_logged("this key was revoked").await;
        assert_eq!(site.secret_of("lost"), ended[2]);
    });
}

#[test]
fn an_import_repairs_only_the_devices_that_rotations_have_locked_out() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let folder = &site.operator.folder;
        fs::write(folder.join("list.csv"), "name\naway\nlost\n").unwrap();
        let import = |options: &str| {
            let line = "enrollment import list.csv --results out.csv --formation field";
            let rows = site.json(&format!("{line} {options}"));
            for row in csv::Reader::from_path(folder.join("out.csv")).unwrap().deserialize() {
                let row: std::collections::HashMap<String, String> = row.unwrap();
                fs::write(folder.join(format!("{}.join", row["name"])), &row["join"]).unwrap();
            }
            [0, 1].map(|row| rows[row]["status"].as_str().unwrap().to_owned())
        };
        import("");
        for name in ["away", "lost"] {
            site.receives(&mut site.join(name, ""), &format!("orders:{name}")).await;
        }
        assert_eq!(import("--replace"), ["enrolled", "enrolled"]);
        site.json("certificate revoke lost --formation field --reason lost");
        site.json("formation rotate field --emergency");
        site.json("formation rotate field --emergency");

        assert_eq!(import(""), ["enrolled", "revoked"]);
        assert_eq!(import("--replace"), ["created", "revoked"]);
        assert_eq!(import("--replace"), ["unchanged", "revoked"]);
        site.receives(&mut site.join("away", ""), "orders:returned").await;
        site.until("formation rotation field", |rotation| rotation["waiting"] == 0).await;
        assert_eq!(import("--replace"), ["enrolled", "revoked"]);
    });
}
