//! Backups in a bucket: encryption, retention, failures, and what a restore accepts.

use std::fs;

use super::{Site, run};
use crate::support::cli::{finish, text};
use crate::support::object_store::ObjectStore;

/// The variables with which nodes back up to `store`, and operators read from it.
pub(super) fn variables(store: &ObjectStore) -> Vec<(&'static str, String)> {
    vec![
        ("PEAT_BACKUP_DIR", format!("s3://lake/peat?endpoint={}", store.url)),
        ("PEAT_BACKUP_KEEP", "2".into()),
        ("AWS_ACCESS_KEY_ID", "peat".into()),
        ("AWS_SECRET_ACCESS_KEY", "secret".into()),
        ("AWS_EC2_METADATA_DISABLED", "true".into()),
    ]
}

#[test]
fn backups_are_encrypted_and_retained_and_only_an_intact_one_restores() {
    run(async || {
        let Some(store) = ObjectStore::start().await else { return };
        let mut site = Site::start(1, variables(&store)).await;
        store.request("/peat/notes.txt", &["-XPUT"]).expect("another object");
        for number in 0..3 {
            site.operator.run(&format!(
                "peat-gateway org create canary-{number}; peat-gateway cluster backups --now"
            ));
        }
        let listed = |site: &Site| {
            let snapshots =
                site.cli("cluster backups -o json").json()[0]["backups"]["snapshots"].clone();
            let names = snapshots.as_array().expect("a list").iter();
            names.map(|one| one["name"].as_str().expect("a name").to_owned()).collect::<Vec<_>>()
        };
        let names = listed(&site);
        let copy = store.download().join("peat");
        let mut stored: Vec<_> =
            fs::read_dir(&copy).unwrap().map(|one| one.unwrap().file_name()).collect();
        stored.sort();
        assert_eq!(stored, [".recovery", "notes.txt", &names[1], &names[0]]);
        let newest = copy.join(&names[0]);
        let mut bytes = fs::read(&newest).unwrap();
        assert!(bytes.starts_with(b"PBAK") && !bytes.windows(6).any(|part| part == b"canary"));

        let by_prefix = site.cli(r#"snapshot inspect "$PEAT_BACKUP_DIR" -o json"#).json();
        assert!(names[0].contains(&format!("0{}-", by_prefix["applied_index"])), "{by_prefix}");
        assert_eq!(
            site.cli(&format!("snapshot inspect {} -o json", text(&newest))).json(),
            by_prefix
        );

        assert_eq!(
            site.cli(&format!("snapshot inspect {} -o json", text(&copy))).json(),
            by_prefix,
            "a copy of the bucket"
        );

        let recovery =
            site.cli(r#"cluster recover --data-dir . --from-snapshot "$PEAT_BACKUP_DIR""#);
        assert!(recovery.failed(4).contains("--i-accept-data-loss="));

        let mut with_other_key =
            site.operator.shell(r#"peat-gateway snapshot inspect "$PEAT_BACKUP_DIR""#);
        with_other_key.env("PEAT_KEK", "ab".repeat(32));
        assert!(finish(with_other_key).failed(1).contains("it was encrypted with local:"));
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(&newest, bytes).unwrap();
        let corrupt = site.cli(&format!("snapshot restore {} --data-dir new", text(&newest)));
        assert!(corrupt.failed(1).contains("corrupt or truncated"));
        assert_eq!(fs::read_dir(site.operator.folder.join("new")).unwrap().count(), 0);
        assert!(
            site.cli("snapshot inspect gs://lake/peat").failed(2).contains("gs:// isn't supported")
        );

        // A replacement that was started empty must not be mistaken for the cluster to restore.
        let other = format!("/peat/peat-00000000-{}", names[0].splitn(3, '-').last().unwrap());
        store.request(&other, &["-XPUT"]).expect("another cluster's backup");
        assert!(
            site.cli(r#"snapshot inspect "$PEAT_BACKUP_DIR""#)
                .failed(1)
                .contains("several clusters")
        );
        let by_name = format!(
            "snapshot inspect 's3://lake/peat/{}?endpoint={}' -o json",
            names[0], store.url
        );
        assert_eq!(site.cli(&by_name).json(), by_prefix);

        site.cluster.nodes[0].stop();
        site.cluster.set("AWS_SECRET_ACCESS_KEY", "canary-wrong");
        site.cluster.start_all();
        site.cluster.wait_ready().await;
        let failed = site.cli("cluster backups --now");
        let shown = format!("{failed:?}");
        assert!(
            failed.code != 0
                && shown.contains("check AWS_SECRET_ACCESS_KEY")
                && !shown.contains("canary"),
            "{shown}"
        );
    });
}
