//! The idle timeouts of sessions, as security settings.

use peat_gateway_state::command::{ChangeAccess, ChangeSecuritySettings};
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::{IdleTimeouts, next_expiry};
use peat_gateway_state::record::{Grant, Grantee, Role};
use peat_gateway_state::{Command, Space};

use crate::callers::{id, prepared, session_id};
use crate::support::Cluster;
use crate::support::make::org;

const MINUTE_MS: u64 = 60_000;

fn set(user_minutes: Option<u64>, admin_minutes: Option<u64>) -> Command {
    let changes = [("session_idle_ms", user_minutes), ("admin_session_idle_ms", admin_minutes)]
        .map(|(name, minutes)| (name.to_owned(), minutes.map(|n| (n * MINUTE_MS).to_string())));
    Command::ChangeSecuritySettings(ChangeSecuritySettings {
        changes: changes.into(),
        encrypted_keys: None,
    })
}

/// Returns a cluster with one session, whose holder has this role through a group.
fn signed_in_as(role: Role) -> Cluster {
    let mut cluster = prepared();
    let grantee = Grantee::group(id("acme:login"), "staff");
    let grant = Grant { role, org_id: Some(org("acme")), app_id: None };
    cluster.done(ChangeAccess::GrantRole { grantee, grant }.into());
    cluster
}

fn last_use(cluster: &Cluster) -> u64 {
    IdleTimeouts::all_sessions(&cluster.rows).expect("readable")[0].0.last_used_at
}

fn survives_use_at(cluster: &Cluster, time: u64) -> bool {
    let mut cluster = cluster.clone();
    cluster.now = time;
    cluster.done(ChangeAccess::NoteSessionUse(session_id(0)).into());
    !cluster.rows.of(Space::Session).is_empty()
}

#[test]
fn an_open_session_expires_after_the_timeout_of_its_holders_roles() {
    let readers = [Role::OrgViewer, Role::OrgAuditor, Role::DocumentReader];
    for role in Role::ALL.iter().copied().filter(|role| !role.is_of_platform()) {
        for (user, admin, [of_reader, of_others]) in [
            (None, None, [30, 30]),
            (Some(15), Some(10), [15, 10]),
            (Some(15), None, [15, 15]),
            (None, Some(10), [30, 10]),
            (Some(15), Some(60), [15, 15]),
            (Some(120), None, [120, 120]),
        ] {
            let mut cluster = signed_in_as(role);
            cluster.done(set(user, admin));
            let minutes = if readers.contains(&role) { of_reader } else { of_others };
            let until = last_use(&cluster) + minutes * MINUTE_MS;
            let case = format!("{role:?} with {user:?} and {admin:?}");
            assert!(survives_use_at(&cluster, until - 100), "{case}");
            assert!(!survives_use_at(&cluster, until), "{case}");
            // The leader writes an entry then, so that a clock that falls behind revives nothing.
            let after = cluster.now + MINUTE_MS;
            assert_eq!(next_expiry(&cluster.rows, after).unwrap(), Some(until), "{case}");
        }
    }
}

#[test]
fn a_longer_timeout_revives_no_session() {
    for (role, sessions) in [(Role::OrgAdmin, 0), (Role::OrgViewer, 1)] {
        let mut cluster = signed_in_as(role);
        cluster.done(set(Some(15), Some(10)));
        cluster.now += 11 * MINUTE_MS;
        cluster.done(set(None, None));
        assert_eq!(cluster.rows.of(Space::Session).len(), sessions, "{role:?}");
    }
}

#[test]
fn the_public_url_and_the_outbound_list_need_version_twelve() {
    for name in ["public_url", "outbound_allow"] {
        let changes = vec![(name.to_owned(), None)];
        let command = ChangeSecuritySettings { changes, encrypted_keys: None };
        assert_eq!(Command::ChangeSecuritySettings(command).minimum_version(), 12, "{name}");
    }
}

#[test]
fn security_settings_need_version_eleven() {
    assert_eq!(Cluster::new_at(10).rejected(set(Some(15), None)), code::VERSION_NOT_ENABLED);
}
