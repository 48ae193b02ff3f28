//! A key is reported from the moment at which the FIPS build becomes required, until it stops working.

use peat_gateway_state::Command;
use peat_gateway_state::command::{ChangeSecuritySettings, *};
use peat_gateway_state::query::{KeyKind, keys_before_fips, visible_keys};

use crate::callers::{id, prepared};
use crate::support::make::{self, hash};
use crate::support::{Cluster, enroll};

fn require(is_required: bool) -> Command {
    let changes = [("require_fips".to_owned(), Some(is_required.to_string()))].into();
    Command::ChangeSecuritySettings(ChangeSecuritySettings { changes, encrypted_keys: None })
}

fn old_keys(cluster: &Cluster) -> Vec<KeyKind> {
    let old = keys_before_fips(&cluster.rows).expect("readable");
    let keys = visible_keys(&cluster.rows, cluster.now).expect("readable");
    keys.iter().filter(|key| old.contains(&key.fingerprint)).map(|key| key.kind).collect()
}

#[test]
fn each_key_is_reported_until_it_is_replaced() {
    let mut cluster = prepared();
    cluster.done(enroll::create_token("acme", "alpha", "t1", None));
    assert_eq!(old_keys(&cluster), []);
    cluster.done(require(true));
    let mut expected = old_keys(&cluster);

    // Neither new keys nor a repeated setting change the list.
    cluster.done(enroll::create_token("acme", "alpha", "t2", None));
    cluster.done(require(true));
    assert_eq!(old_keys(&cluster), expected);

    let rotate_token = |secret, overlap_ms| {
        let rotate = RotateApiToken {
            id: id("acme:T"),
            expected_revision: None,
            secret_hash: hash(secret),
            valid_for_ms: 9000,
            overlap_ms,
        };
        Command::from(ChangeAccess::RotateApiToken(rotate))
    };
    // The old keys still work after these.
    for beginning in [rotate_token("second", 5000), make::begin_rewrap("new")] {
        cluster.done(beginning);
        assert_eq!(old_keys(&cluster), expected);
    }
    for (replacement, kind) in [
        (enroll::revoke_token("acme", "t1"), KeyKind::EnrollmentToken),
        (rotate_token("third", 0), KeyKind::ApiToken),
    ] {
        cluster.done(replacement);
        expected.remove(expected.iter().position(|one| *one == kind).expect("it was reported"));
        assert_eq!(old_keys(&cluster), expected, "{kind:?}");
    }

    cluster.done(require(false));
    assert_eq!(old_keys(&cluster), []);
}

#[test]
fn nothing_is_recorded_for_an_empty_cluster_or_before_version_12() {
    let mut emptied = Cluster::with_acme();
    emptied.done(make::delete_organization("acme"));
    for mut cluster in [emptied, Cluster::with_acme_at(11)] {
        cluster.done(require(true));
        assert_eq!(old_keys(&cluster), []);
    }
}
