//! Who loses access when older data is raised to the floor.

use peat_gateway_state::command::*;
use peat_gateway_state::query::denied_by_migration;
use peat_gateway_state::record::{DIRECTORY_TRUST_MS_DEFAULT, EntryContent, EntryKind};
use peat_gateway_state::version_gates::FLOOR_VERSION;

use crate::callers::{id, person, story};
use crate::support::Cluster;
use crate::support::make::hash;

fn provision(name: &str, is_active: bool) -> Command {
    let content = EntryContent {
        name: name.into(),
        external_id: None,
        aliases: Vec::new(),
        is_active,
        attributes: "{}".into(),
    };
    let put = PutEntry {
        provider: id("acme:login"),
        kind: EntryKind::User,
        id: name.into(),
        replaces_revision: None,
        content,
        added: Vec::new(),
        removed: Vec::new(),
    };
    ChangeLifecycle::PutEntry(put).into()
}

fn denied(cluster: &Cluster, now: u64) -> Vec<String> {
    denied_by_migration(&cluster.rows, now)
        .expect("readable")
        .into_iter()
        .map(|one| one.name)
        .collect()
}

#[test]
fn only_those_who_lose_access_by_the_migration_are_reported() {
    for (version, expected) in [(8, vec!["unmatched"]), (9, vec![])] {
        let mut cluster = Cluster::with_acme_at(version);
        cluster.done(story().remove(0).into());
        for name in ["active", "deactivated", "unmatched"] {
            cluster.done(ChangeLifecycle::Confirm { person: person(name), at: cluster.now }.into());
        }
        let provider = id("acme:login");
        let enable =
            ChangeLifecycle::EnableScim { provider, secret_hash: hash("t"), valid_for_ms: 9000 };
        cluster.done(enable.into());
        cluster.done(provision("active", true));
        cluster.done(provision("deactivated", false));
        assert!(denied(&cluster, cluster.now).is_empty());

        let raise = RaiseVersion { fence: cluster.fence(), version: FLOOR_VERSION };
        cluster.done(Command::RaiseVersion(raise));
        assert_eq!(denied(&cluster, cluster.now), expected);
        assert!(denied(&cluster, cluster.now + 2 * DIRECTORY_TRUST_MS_DEFAULT).is_empty());
        cluster.done(provision("unmatched", true));
        assert!(denied(&cluster, cluster.now).is_empty());
    }
}
