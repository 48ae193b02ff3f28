//! Walks every command through every condition that a guard distinguishes (ADR 0070).

use peat_gateway_state::description::{Approval, Audit, Effect, Permission, Request};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{AuditAction, AuditEntry, ClusterKey, ClusterOrigin};
use peat_gateway_state::{Command, Outcome, Space, codec, keys, query};

use crate::golden::all_commands;
use crate::relocation::{arrive, hand_over, owned, stop};
use crate::support::make::{self, org};
use crate::support::{Cluster, Without, enroll};

fn each_request(mut check: impl FnMut(&Command, Effect, Request<'_>)) {
    let commands = all_commands();
    let mut count = 0;
    for command in &commands {
        let description = command.describe();
        let effect = description.effect;
        if let Some(request) = description.request() {
            check(command, effect, request);
            count += 1;
        }
    }
    assert!(count > 70, "only {count} requests were found");
}

fn action(request: &Request<'_>) -> Option<AuditAction> {
    match request.audit {
        Audit::Skipped => None,
        Audit::As(action) => Some(action.stored_under(request.target.org)),
    }
}

/// Decides from the audit action alone, so that it doesn't repeat the table under test.
fn revokes(request: &Request<'_>) -> bool {
    let name = format!("{:?}", action(request));
    ["Revoke", "Eject", "Withdraw", "Offboard", "Deprovision", "SignOut", "Deny", "RotateApiToken"]
        .iter()
        .chain(&["DeleteToken", "DeleteApiToken", "DeleteProvider", "DeleteRule"])
        .any(|part| name.contains(part))
}

fn running() -> Cluster {
    let mut cluster = Cluster::with_acme();
    cluster.done(enroll::create_token("acme", "alpha", "T1", None));
    cluster
}

/// Returns the same organization in each phase of a move.
fn moving() -> [Cluster; 3] {
    let mut stopped = running();
    let receipt = stop(&mut stopped).receipt([9; 16]);
    let arrived = arrive(&stopped, [9; 16]);
    let mut handed_over = stopped.clone();
    handed_over.done(hand_over(&receipt));
    [stopped, arrived, handed_over]
}

fn held() -> Cluster {
    let mut cluster = running();
    let origin = ClusterOrigin { is_held: Some(true), ..ClusterOrigin::default() };
    cluster
        .rows
        .insert((Space::Cluster, keys::cluster(ClusterKey::Origin)), codec::encode(&origin));
    cluster.hash = cluster.rows.hash();
    cluster
}

fn rejection(cluster: &Cluster, command: &Command) -> Option<String> {
    match cluster.clone().send(command.clone()).outcome {
        Outcome::Rejected(rejection) => Some(rejection.code),
        _ => None,
    }
}

#[test]
fn ending_access_works_in_every_condition() {
    let running = running();
    let mut count = 0;
    let conditions: Vec<_> = moving().into_iter().chain([held()]).collect();
    each_request(|command, effect, request| {
        if revokes(&request) || effect == Effect::EndsAccess {
            assert!(effect.is_accepted_on_full_disk(), "{command:?}");
            for condition in &conditions {
                assert_eq!(
                    rejection(condition, command),
                    rejection(&running, command),
                    "{command:?}"
                );
            }
            count += 1;
        }
    });
    assert!(count > 15, "only {count} revocations were found");
}

#[test]
fn a_stopped_organization_changes_only_in_ways_that_reach_the_target() {
    let [stopped, ..] = moving();
    let receipt = query::relocation(&stopped.rows, &org("acme")).unwrap().unwrap().receipt([9; 16]);
    // These stay behind.
    let carried = |cluster: &Cluster| {
        owned(&cluster.rows, "acme").without(&[Space::Session, Space::Approval])
    };
    each_request(|command, effect, request| {
        let mut after = stopped.clone();
        let outcome = after.send(command.clone()).outcome;
        if request.target.org == Some(&org("acme")) && !effect.is_accepted_while_moving() {
            let is_moving =
                matches!(&outcome, Outcome::Rejected(why) if why.code == code::ORGANIZATION_MOVING);
            assert!(is_moving, "{command:?}: {outcome:?}");
        }
        let is_current = rejection(&after, &hand_over(&receipt)).is_none();
        assert!(!is_current || carried(&after) == carried(&stopped), "{command:?}");
    });
}

#[test]
fn whatever_destroys_or_exposes_data_needs_a_role_and_falls_under_the_two_person_rule() {
    each_request(|command, effect, request| {
        // Removing a limit deletes nothing.
        let keeps_more =
            matches!(command, Command::SetHistoryRetention(set) if set.retention.is_none());
        if matches!(effect, Effect::DestroysData | Effect::ExposesData) && !keeps_more {
            assert!(matches!(request.permission, Permission::Role(_)), "{command:?}");
            assert!(!matches!(request.approval, Approval::Never), "{command:?}");
            assert!(action(&request).is_some(), "{command:?}");
        }
        let name = format!("{:?}", action(&request));
        let deletes =
            ["DeleteOrganization", "DeleteSink", "Discard"].iter().any(|part| name.contains(part));
        // `apply` rejects an import of anything but a creation.
        let deletes = deletes && !matches!(command, Command::ImportResource(_));
        assert!(!deletes || effect.is_accepted_on_full_disk(), "{command:?}");
    });
}

#[test]
fn an_audit_entry_has_the_true_name_even_if_the_request_is_rejected() {
    let running = running();
    each_request(|command, _, request| {
        // The commands since version 9 are nested under this tag.
        if codec::encode(command).starts_with(&[0x82, 0x18, 200]) {
            assert!(
                !matches!(request.audit, Audit::As(action) if action.detail().is_none()),
                "{command:?} hides behind an older action"
            );
        }
        let Audit::As(operation) = request.audit else { return };
        if operation.detail().is_none() {
            return;
        }
        let mut after = running.clone();
        after.send(command.clone());
        let old = running.rows.of(Space::Audit);
        let new = after.rows.of(Space::Audit).into_iter().filter(|row| !old.contains(row));
        let mut entries = new.map(|(_, value)| codec::decode_exact::<AuditEntry>(value).unwrap());
        assert!(
            entries
                .any(|entry| Some(entry.action) == action(&request)
                    && entry.operation() == operation),
            "{command:?}"
        );
    });
}

#[test]
fn a_soft_deletion_counts_as_a_removal() {
    let mut policy = make::policy("orders");
    policy.soft_delete = true;
    assert!(peat_gateway_state::record::may_remove_more(&[], &[policy]));
}

#[test]
fn every_action_is_stored_under_a_released_code() {
    let mut stored = std::collections::BTreeMap::<&str, Vec<&str>>::new();
    for &action in AuditAction::ALL {
        let general = action.stored_under(None);
        assert_eq!(codec::decode_exact::<AuditAction>(&codec::encode(&action)).unwrap(), general);
        if action != general {
            stored.entry(general.word()).or_default().push(action.word());
        }
    }
    let lines = stored.iter().map(|(general, words)| format!("{general}: {}\n", words.join(" ")));
    assert_eq!(lines.collect::<String>(), include_str!("audit_actions.txt"));
}
