//! A dry run changes nothing, and the real request then does what it has announced.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::units::write;
use super::webhooks::{received, receiver, site};
use crate::support::site::{Site, TIMEOUT, run};
use crate::support::wait_for;

/// Returns the count of each effect of a command, with 0 for one that has none.
fn effects(site: &Site, command: &str) -> BTreeMap<String, u64> {
    let preview = site.json(&format!("{command} --dry-run"));
    let effects = preview["effects"].as_array().expect("a list").iter();
    effects
        .map(|one| (one["code"].as_str().unwrap().to_owned(), one["count"].as_u64().unwrap_or(0)))
        .collect()
}

fn counts<const N: usize>(counts: [(&str, u64); N]) -> BTreeMap<String, u64> {
    counts.into_iter().map(|(code, count)| (code.to_owned(), count)).collect()
}

#[test]
fn a_seek_skips_and_replays_as_many_events_as_announced() {
    run(async || {
        let site = site(1).await;
        let hook =
            receiver(&site, "sink create --org acme --name hook --from-now --collection units")
                .await;
        let mut device = site.join("truck", "");
        for key in ["units:1", "notes:1", "units:2"] {
            write(&site, &mut device, key, json!({"n": 1})).await;
        }
        site.until("sink cursor hook", |cursor| cursor["lag"] == 0).await;
        site.json("sink pause hook");
        for key in ["units:3", "notes:2", "units:4", "units:5"] {
            write(&site, &mut device, key, json!({"n": 1})).await;
        }
        let paused = site.json("sink cursor hook");

        assert_eq!(effects(&site, "sink seek hook --to end"), counts([("events_skipped", 3)]));
        assert_eq!(
            effects(&site, "sink seek hook --to beginning"),
            counts([("events_replayed", 2)])
        );
        assert_eq!(
            effects(&site, "sink seek hook --to snapshot"),
            counts([("events_skipped", 3), ("snapshots_sent", 5)])
        );
        let future = site.cli("sink seek hook --org acme --time 2999-01-01T00:00:00Z").failed(4);
        assert!(future.contains("in the future"), "{future}");
        assert_eq!(site.json("sink cursor hook")["acknowledged"], paused["acknowledged"]);

        let shown = site.cli("sink seek hook --org acme --to end").failed(0);
        assert!(shown.contains("3      Undelivered events that are skipped"), "{shown}");
        assert_eq!(
            effects(&site, "sink seek hook --to beginning"),
            counts([("events_replayed", 5)])
        );
        site.json("sink seek hook --to beginning");
        site.json("sink resume hook");
        site.until("sink cursor hook", |cursor| cursor["lag"] == 0).await;
        assert_eq!(hook.accepted().len(), 2 + 5);
    });
}

#[test]
fn policies_delete_as_many_documents_and_versions_as_announced() {
    run(async || {
        let site = site(1).await;
        let hook = receiver(&site, "sink create --org acme --from-now").await;
        site.json("formation policy set field tracks --keep-versions 1d");
        let mut device = site.join("truck", "");
        for key in ["units:1", "units:2", "units:3", "notes:1", "notes:2", "tracks:1"] {
            write(&site, &mut device, key, json!({"n": 1})).await;
        }
        // The device also publishes its certificate.
        site.until("document count field", |counts| counts["documents"] == 7).await;
        let set = "formation policy set field";
        assert_eq!(effects(&site, &format!("{set} other --expire-after 1s")), counts([]));
        assert_eq!(
            effects(&site, &format!("{set} '*' --expire-after 1d")),
            counts([("documents_expiring", 6)])
        );

        let ignore = format!("{set} notes --ignore");
        assert_eq!(
            effects(&site, &ignore),
            counts([("documents_ignored", 2), ("device_copies", 0)])
        );
        let expire = format!("{set} units --expire-after 1s");
        let has_expired = |preview: &Value| {
            preview["effects"][0]["count"] == 3
                && preview["effects"][0]["code"] == "documents_expired"
        };
        site.until(&format!("{expire} --dry-run"), has_expired).await;
        assert_eq!(site.json("document count field --collection units")["documents"], 3);
        assert_eq!(
            site.json("formation policy list field")["policies"].as_array().unwrap().len(),
            1
        );

        let unconfirmed = site.cli(&format!("{expire} --org acme")).failed(4);
        assert!(unconfirmed.contains("3      Documents that are deleted now"), "{unconfirmed}");
        site.json(&format!("{ignore} --yes"));
        site.json(&format!("{expire} --yes"));
        let deletions =
            |all: &[Value], reason| all.iter().filter(|one| one["reason"] == reason).count();
        received(&hook, "the deletions", |all| {
            deletions(all, "ignored") == 2 && deletions(all, "expired") == 3
        })
        .await;

        let versions = async || {
            let path = "/orgs/acme/formations/field/documents/tracks:1/versions";
            site.cluster.any().read(path).await.as_array().unwrap().clone()
        };
        for n in 2..=4 {
            write(&site, &mut device, "tracks:1", json!({"n": n})).await;
        }
        let sequences =
            Vec::from_iter(versions().await.iter().map(|one| one["document_sequence"].clone()));
        assert_eq!(sequences, [4, 3, 2, 1]);
        assert_eq!(effects(&site, &format!("{set} tracks --keep-versions 1h")), counts([]));
        let remove = "formation policy remove field tracks";
        assert_eq!(effects(&site, remove), counts([("versions", 3)]));
        site.json(&format!("{remove} --yes"));
        wait_for("the versions to be deleted", TIMEOUT, || async {
            let kept = versions().await;
            if kept.len() == 1 { Ok(()) } else { Err(kept) }
        })
        .await;
    });
}

#[test]
fn quotas_and_deletions_name_what_they_affect_and_what_stays() {
    run(async || {
        let site = site(1).await;
        let _hook = receiver(&site, "sink create --org acme --name hook").await;
        let _ops = receiver(&site, "notifier set ops --org acme").await;
        let mut device = site.join("truck", "");
        for key in ["units:1", "units:2", "units:3"] {
            write(&site, &mut device, key, json!({"n": 1})).await;
        }
        // The device also publishes its certificate.
        site.until("document count field", |counts| counts["documents"] == 4).await;
        site.until("sink cursor hook", |cursor| cursor["lag"] == 0).await;

        let before = site.json("org get");
        let lower =
            |quota| effects(&site, &format!("org update --max-documents-per-formation {quota}"));
        assert_eq!(lower(5), counts([]));
        assert_eq!(lower(2), counts([("quota_reached", 4)]));
        assert_eq!(site.json("org get"), before);

        assert_eq!(effects(&site, "sink delete hook"), counts([("sinks", 1), ("delivered", 0)]));
        let whole = effects(&site, "org delete");
        for (code, count) in [
            ("formations", 1),
            ("documents", 4),
            ("notifiers", 1),
            ("delivered", 0),
            ("audit_log", 0),
            ("device_copies", 0),
        ] {
            assert_eq!(whole.get(code), Some(&count), "{code} in {whole:?}");
        }
        let shown = site.cli("org delete acme").failed(0);
        assert!(
            shown.contains("the sink hook has delivered, at its webhook destination"),
            "{shown}"
        );
    });
}
