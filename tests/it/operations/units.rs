//! A device and its unit are one thing: callsigns and positions in the device list, and exports of both.

use std::sync::atomic::{AtomicUsize, Ordering};

use reqwest::Method;
use serde_json::{Value, json};

use crate::support::api::{Api, ApiResponse};
use crate::support::site::{Device, Site, TIMEOUT, run};
use crate::support::wait_for;

const FIELD: &str = "/orgs/acme/formations/field";

/// Sends a GET with a new API token that has a role in `acme`.
pub(super) async fn get_as(api: &Api, role: &str, path: &str) -> ApiResponse {
    static TOKENS: AtomicUsize = AtomicUsize::new(0);
    let name = format!("{role}-{}", TOKENS.fetch_add(1, Ordering::Relaxed));
    let body = json!({"name": name, "role": role, "org_id": "acme"});
    let token = api.create("/access/tokens", &body).await;
    let bearer = format!("Bearer {}", token["secret"].as_str().expect("a secret"));
    api.send(Method::GET, path, None, &[("authorization", &bearer)]).await.expect("a response")
}

/// Has a device write a document, and waits until the gateway has that version.
pub(super) async fn write(site: &Site, device: &mut Device, key: &str, content: Value) {
    device.send(&json!({"key": key, "json": content}));
    site.until(&format!("document get field {key}"), |one| one["content"] == content).await;
}

#[test]
fn a_device_is_described_and_found_by_the_documents_that_name_it() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let api = site.cluster.any();
        let mut drone = site.join("drone-1", "");
        let _other = site.join("drone-10", "");
        site.until("device list field", |all| all[1].is_object()).await;
        site.json("device expect field --heartbeat-collection beats");
        let beat = json!({"callsign": "Hawk", "battery": 87, "log": [1], "note": "n".repeat(101)});
        write(&site, &mut drone, "beats:drone-1", beat).await;
        write(&site, &mut drone, "old:drone-1", json!({"lat": 1, "lon": 1})).await;
        let fix = json!({"gps": {"lat": 48.5, "lon": 11.25}, "battery": 86});
        write(&site, &mut drone, "fleet:drone-1/position", fix).await;
        // The first has no position and isn't a heartbeat. The second is only sent by the device.
        write(&site, &mut drone, "orders:drone-1", json!({"callsign": "Order"})).await;
        write(&site, &mut drone, "tracks:ship", json!({"name": "Ship", "lat": 2, "lon": 2})).await;

        let devices = api.read(&format!("{FIELD}/devices?units=true")).await;
        let mut unit = devices[0]["unit"].clone();
        let observed_at = unit["last_modified"].take();
        assert!(observed_at.is_u64(), "{devices:#}");
        let expected = json!({
            "callsign": "Hawk",
            "position": {"latitude": 48.5, "longitude": 11.25},
            "doc_id": "fleet:drone-1/position",
            "last_modified": null,
            "device_time": {"unix_ms": observed_at, "fallback": "missing"},
            "values": {"battery": 86, "callsign": "Hawk", "gps.lat": 48.5, "gps.lon": 11.25},
            "documents": ["beats:drone-1", "fleet:drone-1/position", "old:drone-1"],
        });
        assert_eq!(unit, expected);
        assert_eq!(devices[1]["node_id"], "drone-10");
        assert_eq!(devices[1].get("unit"), None);
        let detail = format!("{FIELD}/devices/drone-1?units=true");
        assert_eq!(api.read(&detail).await["unit"], devices[0]["unit"]);

        let search = |text: &str| format!("{FIELD}/devices?units=true&q={text}");
        for (text, count) in [("hAWK", 1), ("drone-1", 2), ("Order", 0), ("Ship", 0)] {
            assert_eq!(api.read(&search(text)).await.as_array().unwrap().len(), count, "{text}");
        }
        site.until("audit list --action read_document", |all| {
            all.to_string().contains("query/acme/field/*: units of devices")
        })
        .await;

        // This role can't read certificates, and so can't see the node IDs that the keys contain.
        let found = get_as(&api, "document-reader", &search("hawk")).await.json();
        assert_eq!(found[0]["unit"], devices[0]["unit"]);
        assert_eq!(found[0]["node_id"], Value::Null);

        for path in [search("hawk"), detail, format!("{FIELD}/device-export?units=true")] {
            let denied = get_as(&api, "org-viewer", &path).await;
            assert_eq!(denied.status, 403, "{path}: {denied:?}");
        }
        for route in ["devices", "devices/drone-1", "device-export"] {
            let plain = get_as(&api, "org-viewer", &format!("{FIELD}/{route}")).await;
            assert!(plain.body.contains("drone-1") && !plain.body.contains("Hawk"), "{plain:?}");
        }
        let guess = get_as(&api, "org-viewer", &format!("{FIELD}/devices?q=hawk")).await;
        assert_eq!(guess.json(), json!([]));

        let own = json!({"callsign": "Hawk", "lat": 50.5, "lon": 8.5});
        write(&site, &mut drone, "beats:drone-1", own).await;
        write(&site, &mut drone, "old:drone-1", json!({"lat": 3, "lon": 3})).await;
        assert_eq!(api.read(&search("hawk")).await[0]["unit"]["doc_id"], "beats:drone-1");
    });
}

#[test]
fn devices_and_tracks_are_exported_and_certificates_stay_out_of_the_default_query() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let mut truck = site.join("truck", "");
        site.json("formation policy set field units --keep-versions 1h");
        for lon in [-1, -2, -3] {
            let content = json!({"callsign": "=Bison", "lat": 48, "lon": lon});
            write(&site, &mut truck, "units:truck", content).await;
        }
        let output =
            |line: &str| site.operator.run(&format!("peat-gateway {line} --org acme")).stdout;

        let devices = output("device list field --format csv --units");
        let lines: Vec<&str> = devices.lines().collect();
        let columns = "\u{feff}node_id,endpoint_id,state,reason,last_contact,outstanding";
        assert_eq!(lines[0], format!("{columns},callsign,latitude,longitude,doc_id,last_modified"));
        assert!(lines[1].starts_with("truck,"), "{devices}");
        assert!(lines[1].contains(",'=Bison,48,-3,units:truck,20"), "{devices}");
        let silent = output("device list field --format csv --state silent");
        assert_eq!(silent, format!("{columns}\r\n"));

        let track = output("document history field units:truck --format csv");
        let rows = track.lines().map(|line| line.splitn(5, ',').last().unwrap());
        let expected = [
            "callsign,lat,lon,WKT",
            "'=Bison,48,-1,POINT (-1 48)",
            "'=Bison,48,-2,POINT (-2 48)",
            "'=Bison,48,-3,POINT (-3 48)",
        ];
        assert_eq!(Vec::from_iter(rows), expected);
        let track = output("document history field units:truck --format geojson");
        let track: Value = serde_json::from_str(&track).unwrap();
        let features = track["features"].as_array().unwrap();
        let points =
            Value::from_iter(features.iter().map(|one| one["geometry"]["coordinates"].clone()));
        assert_eq!(points, json!([[-1.0, 48.0], [-2.0, 48.0], [-3.0, 48.0]]));
        // Programs that read GeoJSON merge or drop features with the same ID.
        assert_eq!(
            Value::from_iter(features.iter().map(|one| one["id"].clone())),
            json!([1, 2, 3])
        );

        site.until("document query field --collection certificates", |all| all[0].is_object())
            .await;
        for format in ["", "--format csv"] {
            let all = output(&format!("document query field {format}"));
            assert!(all.contains("units:truck") && !all.contains("certificates:"), "{all}");
        }
    });
}

#[test]
fn a_track_beyond_the_export_limit_is_rejected_instead_of_cut_short() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let api = site.cluster.any();
        let mut truck = site.join("truck", "");
        site.json("formation policy set field units --keep-versions 1h");
        let track = format!("{FIELD}/documents/units:truck/versions");
        // Together, the earlier versions exceed 16 MiB.
        for lon in 0..20 {
            let content = json!({"lat": 48, "lon": lon, "photo": "x".repeat(1_000_000)});
            truck.send(&json!({"key": "units:truck", "json": content}));
            let newest = format!("{track}?fields=lon&limit=1");
            wait_for("the version", TIMEOUT, || async {
                let versions = api.get(&newest).await.unwrap().json();
                if versions[0]["content"]["lon"] == lon { Ok(()) } else { Err(versions) }
            })
            .await;
        }

        let export = format!("{track}/export?format=csv&fields=lon");
        let rejection = api.get(&export).await.unwrap();
        assert_eq!(rejection.status, 400, "{rejection:?}");
        assert!(rejection.body.contains("export a shorter period"), "{rejection:?}");
        let versions = api.read(&format!("{track}?fields=lon&limit=2")).await;
        let from = &versions[1]["last_modified"];
        let shorter = api.get(&format!("{export}&from={from}")).await.unwrap();
        let values = shorter.body.lines().map(|line| line.rsplit(',').next().unwrap());
        assert_eq!(Vec::from_iter(values), ["lon", "18", "19"]);
    });
}
