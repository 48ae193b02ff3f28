//! "Which units have a battery below 20? Where was this one yesterday?"

use serde_json::{Value, json};

use crate::support::site::{Device, Site, run};

fn column(rows: &Value, pointer: &str) -> Value {
    rows.as_array()
        .into_iter()
        .flatten()
        .map(|row| row.pointer(pointer).cloned().unwrap_or_default())
        .collect()
}

/// Has a device write a position, and returns when the gateway observed it.
async fn drive(site: &Site, device: &mut Device, key: &str, form: &str, step: u64) -> u64 {
    device.send(&json!({"key": key, form: {"lat": 48, "lon": step, "step": step}}));
    let document = site
        .until(&format!("document get field {key}"), |one| one["content"]["step"] == step)
        .await;
    document["last_modified"].as_u64().expect("a time")
}

#[test]
fn any_node_answers_a_query_and_exports_it_with_one_audit_entry() {
    run(async || {
        let site = Site::start(3, Vec::new()).await;
        let mut device = site.join("truck", "");
        for number in 0..120 {
            let unit = json!({"battery": number, "name": format!("=Unit {number}"), "at": {"lat": 48, "lon": -number}});
            let form = if number % 2 == 0 { "fields" } else { "json" };
            device.send(&json!({"key": format!("units:{number:03}"), form: unit}));
        }
        site.until("document count field --collection units", |counts| counts["documents"] == 120)
            .await;
        device.send(&json!({"key": "units:001", "delete": "tombstone"}));
        site.until("document status field units:001", |status| status["deleted"] == true).await;

        for node in &site.cluster.nodes {
            let query = "document query field --filter 'battery lt 4 and @sender eq \"truck\"' --sort -battery --fields battery";
            let low = site.json(&format!("{query} --url {}", node.url()));
            assert_eq!(
                column(&low, "/content"),
                json!([{"battery": 3}, {"battery": 2}, {"battery": 0}])
            );
        }
        assert_eq!(
            column(&site.json("document query field --text 'UNIT 117'"), "/doc_id"),
            json!(["units:117"])
        );
        for format in ["", "--format csv"] {
            let typo =
                site.cli(&format!("document query field --org acme --filter 'Battery<4' {format}"));
            assert!(
                typo.stderr
                    .contains(r#"no document has the field "Battery"; did you mean "battery"?"#),
                "{typo:?}"
            );
        }
        let export = |format: &str| {
            let command = format!(
                "peat-gateway document query field --org acme --bbox -3.5,47,-1.5,49 --format {format}"
            );
            site.operator.run(&command).stdout
        };
        let csv = export("csv");
        assert!(
            csv.starts_with(
                "\u{feff}doc_id,last_modified,device_time,device_time_fallback,at.lat,at.lon,battery,name,WKT\r\nunits:002,"
            ),
            "{csv}"
        );
        assert!(csv.ends_with("Z,missing,48,-3,3,'=Unit 3,POINT (-3 48)\r\n"), "{csv}");
        let features = &serde_json::from_str::<Value>(&export("geojson")).unwrap()["features"];
        assert_eq!(column(features, "/geometry/coordinates"), json!([[-2.0, 48.0], [-3.0, 48.0]]));
        assert_eq!(export("ndjson").lines().count(), 2);

        let api = site.cluster.api(0);
        let mut path =
            Some("/orgs/acme/formations/field/query?collection=units&limit=10".to_owned());
        let mut pages = 0;
        while let Some(next) = path {
            let cursor = api.read(&next).await["next_cursor"].as_str().map(str::to_owned);
            path = cursor.map(|cursor| {
                format!(
                    "/orgs/acme/formations/field/query?collection=units&limit=10&cursor={cursor}"
                )
            });
            pages += 1;
        }
        assert_eq!(pages, 12);
        let entries = site
            .until("audit list --formation field --target query/acme/field/units", |all| {
                all[0].is_object()
            })
            .await;
        assert!(entries.as_array().unwrap().len() <= 2, "{entries:#}");
        let of_documents =
            site.json("audit list --action read_document --target document/acme/field/units:002");
        assert_eq!(of_documents, json!([]));
    });
}

#[test]
fn a_policy_keeps_versions_across_a_failover_until_they_expire_or_are_erased() {
    run(async || {
        let mut site = Site::start(3, Vec::new()).await;
        let mut device = site.join("truck", "--history fresh");
        site.until("document count field", |counts| counts["documents"] == 1).await;
        let kinds = [("platforms:a", "json"), ("platforms:b", "fields"), ("orders:c", "fields")];
        let unkept = drive(&site, &mut device, "platforms:a", "json", 1).await;
        drive(&site, &mut device, "platforms:a", "json", 2).await;
        site.json("formation policy set field '*' --keep-versions 1h");
        let mut times = Vec::new();
        for step in 3..7 {
            if step == 5 {
                site.fail_over().await;
            }
            for (key, form) in kinds {
                times.push(drive(&site, &mut device, key, form, step).await);
            }
        }
        let steps = |site: &Site, key: &str| {
            column(&site.json(&format!("document history field {key}")), "/content/step")
        };
        assert_eq!(steps(&site, "platforms:a"), json!([6, 5, 4, 3, 2]));
        assert_eq!(
            [steps(&site, "platforms:b"), steps(&site, "orders:c")],
            [json!([6, 5, 4, 3]), json!([6, 5, 4, 3])]
        );

        let api = site.cluster.any();
        let formation = "/orgs/acme/formations/field";
        let at = async |time: u64| {
            api.read(&format!(
                "{formation}/query?at={time}&filter=@collection+ne+%22certificates%22"
            ))
            .await
        };
        for (time, steps) in [
            (times[0] - 1, json!([2])),
            (times[4], json!([3, 4, 4])),
            (times[11], json!([6, 6, 6])),
        ] {
            let result = at(time).await;
            assert_eq!(
                (column(&result["documents"], "/content/step"), &result["complete"]),
                (steps, &json!(true))
            );
        }
        let unknown = at(unkept).await;
        assert_eq!(
            json!([unknown["documents"], unknown["unknown"], unknown["complete"]]),
            json!([[], 1, false])
        );
        let document = |time: u64| format!("{formation}/documents/platforms:a?at={time}");
        assert_eq!(api.read(&document(times[3])).await["content"]["step"], 4);
        assert_eq!(api.get(&document(unkept)).await.unwrap().json()["code"], "version_not_kept");
        let trail = api
            .read(&format!(
                "{formation}/documents/platforms:a/versions?from={}&until={}",
                times[1], times[4]
            ))
            .await;
        assert_eq!(column(&trail, "/position/longitude"), json!([4.0, 3.0]));

        site.json("document erase field platforms:a --yes");
        assert_eq!(steps(&site, "platforms:a"), json!([null]));
        assert_eq!(api.get(&document(times[3])).await.unwrap().status, 404);
        site.json("formation policy set field platforms --keep-versions 1s --yes");
        site.until("document history field platforms:b", |all| {
            column(all, "/content/step") == json!([6])
        })
        .await;
        assert_eq!(steps(&site, "orders:c"), json!([6, 5, 4, 3]));
    });
}

#[test]
fn a_full_history_document_has_a_past_without_a_policy_until_it_is_erased() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let mut device = site.join("truck", "");
        let mut times = Vec::new();
        for step in 1..4 {
            times.push(drive(&site, &mut device, "orders:c", "fields", step).await);
        }
        let api = site.cluster.any();
        let formation = "/orgs/acme/formations/field";
        let document = |time: u64| format!("{formation}/documents/orders:c?at={time}");
        assert_eq!(api.read(&document(times[1] - 1)).await["content"]["step"], 1);
        for (time, steps) in [(times[0] - 1, json!([])), (times[1], json!([2]))] {
            let result = api.read(&format!("{formation}/query?collection=orders&at={time}")).await;
            assert_eq!(column(&result["documents"], "/content/step"), steps);
            assert_eq!(result["complete"], true);
        }
        let table = site.cli("document history field orders:c --org acme").stdout;
        let changed = table.lines().filter_map(|line| Some(line.split_once("truck")?.1.trim()));
        assert_eq!(
            Vec::from_iter(changed),
            ["lon=3, step=3", "lon=2, step=2", "lat=48, lon=1, step=1"]
        );

        let newest =
            api.get(&format!("{formation}/documents/orders:c/versions?limit=1")).await.unwrap();
        let link = newest.headers["link"].to_str().unwrap();
        let next = link.split(['<', '>']).nth(1).expect("a URL");
        assert_eq!(column(&api.read(next).await, "/content/step"), json!([2]));

        site.json("formation policy update field orders --position-fields step,lat");
        let trail = site.json("document history field orders:c");
        assert_eq!(column(&trail, "/position/latitude"), json!([3.0, 2.0, 1.0]));
        site.json("document erase field orders:c --yes");
        assert_eq!(api.get(&document(times[1])).await.unwrap().status, 404);
    });
}

#[test]
fn the_pages_of_a_listing_show_one_view_or_say_that_they_do_not() {
    run(async || {
        let site = Site::start(3, Vec::new()).await;
        let mut device = site.join("truck", "");
        for step in 1..5 {
            drive(&site, &mut device, &format!("units:{step}"), "fields", step).await;
        }
        let path = "/orgs/acme/formations/field/query?collection=units&sort=step&limit=2";
        let first = site.cluster.api(0).read(path).await;
        assert_eq!(column(&first["documents"], "/doc_id"), json!(["units:1", "units:2"]));
        // One would be listed twice, and one not at all.
        drive(&site, &mut device, "units:1", "fields", 9).await;
        drive(&site, &mut device, "units:3", "fields", 0).await;
        site.json("document erase field units:4 --yes");

        let next = format!("{path}&cursor={}", first["next_cursor"].as_str().expect("a cursor"));
        let second = site.cluster.api(0).read(&next).await;
        assert_eq!(column(&second["documents"], "/content/step"), json!([3]), "{second}");
        assert_eq!((second.get("warnings"), &second["total"]), (None, &json!(3)));
        let elsewhere = site.cluster.api(1).read(&next).await;
        assert!(elsewhere["warnings"][0].to_string().contains("listed twice"), "{elsewhere}");
    });
}
