//! The audit log names what happened, and to which resource.

use serde_json::Value;

use super::{FIELD, call, site};
use crate::support::cluster::ADMIN_TOKEN;
use crate::support::site::run;

#[test]
fn entries_are_found_by_their_true_names_and_by_the_names_of_their_resources() {
    run(async || {
        let site = site().await;
        site.receives(&mut site.join("truck", ""), "orders:1").await;
        site.operator.run(
            "peat-gateway document erase field orders:1 --yes --org acme
             peat-gateway formation budget field --per-hour 20MB --org acme
             peat-gateway formation rotate field --secret --yes --org acme
             peat-gateway notifier set ops --webhook http://127.0.0.1:9/ --org acme
             ! peat-gateway notifier test ops --org acme
             peat-gateway sink create --name first --file out --org acme
             peat-gateway sink update first --attempts-max 3 --org acme
             peat-gateway sink update first --name second --org acme
             peat-gateway sink pause second --org acme
             peat-gateway sink delete second --org acme",
        );
        let count =
            |options: &str| site.json(&format!("audit list {options}")).as_array().unwrap().len();
        for name in
            ["erase_document", "set_link_budget", "start_rotation", "pause_sink", "test_notifier"]
        {
            site.until(&format!("audit list --action {name}"), |all| {
                all[0].is_object() && all[1].is_null()
            })
            .await;
            assert!(site.cli("audit list --org acme").stdout.contains(name), "{name}");
        }
        assert_eq!(count("--action update_formation"), 3);
        assert_eq!([count("--target sink/acme/first"), count("--target sink/acme/second")], [3, 3]);

        let early = call(&site, ADMIN_TOKEN, &format!("POST {FIELD}/deletions"), Value::Null).await;
        assert_eq!(
            (&early["code"], count("--action delete_formation")),
            (&"formation_exists".into(), 0)
        );
    });
}

#[test]
fn entries_about_a_device_are_found_by_its_name_with_or_without_a_certificate() {
    run(async || {
        let site = site().await;
        site.json("device expect field --heartbeat-collection nodes");
        site.export_credentials("secret");
        let mut old = site.with_credentials("Old-1", "secret");
        site.receives(&mut old, "nodes:Old-1").await;
        site.json("certificate certify new-1 bystander --formation field");
        site.until("device list field", |all| all.to_string().contains("Old-1")).await;
        old.switch_off();
        site.operator
            .run("peat-gateway formation budget field --device Old-1 --per-hour 20MB --org acme");
        site.json("device replace field Old-1 new-1");

        let count = |options: &str| site.json(&format!("audit count {options}"))["count"].take();
        for (name, expected) in [("Old-1", 1), ("new-1", 1), ("bystander", 0)] {
            for search in ["--text ", "--target certificate/acme/field/"] {
                let options = format!("--action change_device_keys {search}{name}");
                assert_eq!(count(&options), expected, "{options}");
            }
        }
        assert_eq!(count("--action set_link_budget --text old-1"), 1);
        assert_eq!(count("--action change_device_keys --target certificate/acme/other/new-1"), 0);

        // The names outlive what they were derived from.
        site.operator.run("peat-gateway formation delete field --yes --org acme");
        for name in ["old-1", "new-1"] {
            assert_eq!(count(&format!("--action change_device_keys --text {name}")), 1, "{name}");
        }
    });
}
