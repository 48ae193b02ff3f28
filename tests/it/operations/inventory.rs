//! "Which of my trucks haven't been switched on, and whose boat is silent?"

use std::fs;

use serde_json::{Value, json};

use super::webhooks::{received, receiver, site};
use crate::backup::one_node_on;
use crate::support::random::seeded_rng;
use crate::support::site::{Device, Site, run};

const FLEET: &str = "Fleet, March\r\n\r\nName;Call Sign;Serial;TEAM;Password\r\n\
                     boat-1;Tern;007;Harbor;a\r\nboat-2;=1+1;008;harbor;b\r\ntruck-1;Bison;;North;c\r\n";
const IMPORT: &str =
    "enrollment import fleet.csv --formation field --results out.csv --label callsign,serial,team";

fn save(site: &Site, name: &str, text: &str) {
    fs::write(site.operator.folder.join(name), text).expect("a file");
}

fn column(rows: &Value, field: &str) -> Vec<String> {
    let rows = rows.as_array().into_iter().flatten();
    rows.map(|row| row[field].as_str().unwrap_or_default().to_owned()).collect()
}

fn select(site: &Site, selector: &str) -> Vec<String> {
    column(&site.json(&format!("device list field --selector '{selector}'")), "node_id")
}

/// Starts a device with the join string from the import.
fn switch_on(site: &Site, name: &str, state: &str) -> Device {
    site.operator.run(&format!("grep ^{name}, out.csv | cut -d, -f3 > {name}.join"));
    site.device(name, &format!("--join-file {name}.join --state {state}"))
}

#[test]
fn an_imported_fleet_is_listed_labeled_selected_and_reported_to_its_team() {
    run(async || {
        let site = site(1).await;
        save(&site, "fleet.csv", FLEET);
        let secret = site.cli(&format!("{IMPORT},password=note --org acme")).failed(2);
        assert!(secret.contains("looks like a secret"), "{secret}");
        let dry = site.cli(&format!("{IMPORT} --org acme --dry-run"));
        assert!(dry.stderr.contains("\"Call Sign\" becomes the label `callsign`"), "{dry:?}");
        assert!(dry.stdout.contains("callsign=Tern, serial=007, team=Harbor"), "{dry:?}");
        assert_eq!(site.json("device list field"), json!([]));
        site.json("device expect field --selector 'team pr' --every 10s");
        site.json(IMPORT);
        let listed = site.json("device list field");
        assert_eq!(column(&listed, "state"), ["not_enrolled"; 3]);
        assert_eq!(listed[2]["labels"], json!({"callsign": "Bison", "team": "North"}));
        assert_eq!(select(&site, "team = \"harbor\""), ["boat-1", "boat-2"]);
        let misspelled = site.cli("device list field --org acme --selector 'teem pr'").failed(0);
        assert!(misspelled.contains(r#"["callsign", "serial", "team"]"#), "{misspelled}");
        assert_eq!(site.json("device expect field")["not_enrolled"], 3);

        site.operator.run("grep ^boat-2, out.csv | cut -d, -f4 > boat-2.token");
        let borrow = "enrollment request boat-3 --formation field --key-file k --token-file boat-2.token --org acme";
        let borrowed = site.cli(borrow);
        assert!(
            borrowed.code != 0 && borrowed.stderr.contains("is for the node ID 'boat-2'"),
            "{borrowed:?}"
        );
        let harbor = "notifier set harbor --org acme --delay 1s --selector 'team = \"harbor\"'";
        let harbor = receiver(&site, harbor).await;
        let everything = receiver(&site, "notifier set ops --org acme --delay 1s").await;
        let mut devices = ["boat-1", "truck-1"].map(|name| (name, switch_on(&site, name, name)));
        for (name, device) in &mut devices {
            let fields =
                json!({"lat": 48.1, "lon": 11.6, "team": "own", "labels": {"team": "own"}});
            device.send(&json!({"key": format!("fleet:{name}/position"), "fields": fields}));
        }
        site.until("document query field --collection fleet", |all| {
            column(all, "doc_id").len() == 2
        })
        .await;
        let north =
            site.json("document query field --selector 'team = \"north\"' --collection fleet");
        assert_eq!(column(&north, "doc_id"), ["fleet:truck-1/position"]);
        assert_eq!(select(&site, "team = \"own\""), [""; 0]);
        site.until("device list field --links", |all| column(all, "node_id").len() == 2).await;
        let links = site.json("device list field --links --selector 'serial = \"007\"'");
        assert_eq!(column(&links, "node_id"), ["boat-1"]);
        assert_eq!(site.json("problems"), json!([]));

        devices.into_iter().for_each(|(_, device)| device.switch_off());
        let names = |messages: &[Value], list: &str| {
            let mut names: Vec<_> =
                messages.iter().flat_map(|one| column(&one[list], "subject")).collect();
            names.retain(|name| name.contains('/'));
            names.sort();
            names.dedup();
            names
        };
        received(&everything, "both devices", |all| names(all, "raised").len() == 2).await;
        let messages = received(&harbor, "the boat", |all| !names(all, "raised").is_empty()).await;
        assert_eq!(names(&messages, "raised"), ["field/boat-1"]);
        site.json("device label field boat-1 team=river serial=");
        let messages =
            received(&harbor, "its transfer", |all| !names(all, "resolved").is_empty()).await;
        assert_eq!(names(&messages, "raised"), ["field/boat-1"]);
        assert!(json!(messages).to_string().contains("no longer selected"), "{messages:?}");
        let audited = site.json("audit list --formation field").to_string();
        assert!(audited.contains("change_inventory") && audited.contains("river"), "{audited}");

        // Importing again restores the spreadsheet's labels, and a new installation keeps them.
        assert_eq!(site.json(IMPORT)[0]["labels"], json!({"serial": "007", "team": "Harbor"}));
        site.json("certificate revoke truck-1 --formation field --yes");
        assert_eq!(select(&site, "team pr"), ["boat-1", "boat-2"]);
        site.operator.run("peat-gateway token create field --org acme --device truck-1 --label again --join > new.join");
        assert_eq!(site.json("device get field truck-1")["state"], "not_enrolled");
        let _truck = site.device("truck-1", "--join-file new.join --state new");
        let truck = site.until("device get field truck-1", |one| one["state"] == "connected").await;
        assert_eq!(truck["labels"]["callsign"], "Bison");

        let path = "/orgs/acme/formations/field/devices/boat-2";
        let invited =
            site.cluster.any().send(reqwest::Method::DELETE, path, None, &[]).await.unwrap();
        assert!(invited.status == 409 && invited.body.contains("token_unused"), "{invited:?}");
        site.operator.run("peat-gateway device remove field boat-2 --org acme");
        assert_eq!(select(&site, "@name sw \"boat\""), ["boat-1"]);
        assert_ne!(site.cli(&borrow.replace("boat-3", "boat-2")).code, 0);
    });
}

/// Whatever the labels are, the export changes nothing in its own formation, and gives another one the same inventory.
/// So does a backup.
#[test]
fn an_exported_inventory_is_imported_without_a_change() {
    const PARTS: [&str; 14] =
        ["=", "-", "+", "@", "0", "07", "1e3", ";", ",", " ", "ö", "x", "'", "\""];
    run(async || {
        let site = site(1).await;
        let mut random = seeded_rng("exported labels");
        let mut text =
            |parts: usize| -> String { (0..4).map(|_| PARTS[random.usize(..parts)]).collect() };
        // A quote at either end of a value can't be told from a spreadsheet's own, except by the formation that has it.
        let plain = PARTS.len() - 2;
        let devices: Vec<_> = (0..100)
            .map(|number| {
                let labels =
                    json!({"a": text(plain), "state": text(plain), "quoted": text(PARTS.len())});
                json!({"name": format!("{}{number}", text(plain).trim()), "labels": labels})
            })
            .collect();
        site.cluster
            .any()
            .patch("/orgs/acme/formations/field/devices", &json!({ "devices": devices }))
            .await;
        site.json("certificate certify mast --formation field");
        site.operator
            .run("peat-gateway device list field --org acme --format csv --units > all.csv");
        let file = fs::read_to_string(site.operator.folder.join("all.csv")).unwrap();
        for record in csv::Reader::from_reader(file.as_bytes()).records() {
            assert!(!record.unwrap().iter().any(|cell| cell.starts_with(['=', '@'])), "{file}");
        }
        let before = site.json("device list field");
        let again = site.json("enrollment import all.csv --formation field");
        assert_eq!(column(&again, "status"), ["unchanged"; 101]);
        assert_eq!(site.json("device list field"), before);

        site.operator.run("peat-gateway snapshot save all.snapshot; peat-gateway snapshot restore all.snapshot --data-dir restored");
        let mut restored = one_node_on(&site.operator.folder.join("restored"));
        restored.start_all();
        restored.wait_ready().await;
        assert_eq!(restored.any().read("/orgs/acme/formations/field/devices").await, before);

        site.json("formation create copy");
        site.json("enrollment import all.csv --formation copy");
        let inventory = |all: Value| -> Vec<_> {
            let of =
                |one: &Value| json!([one["node_id"], one["labels"]["a"], one["labels"]["state"]]);
            all.as_array().unwrap().iter().map(of).collect()
        };
        assert_eq!(inventory(site.json("device list copy")), inventory(before));
    });
}
