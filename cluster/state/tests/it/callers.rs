//! Providers, roles, API tokens, sessions and the two-person rule.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::{MeshNodeId, ScopedId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::*;
use peat_gateway_state::version_gates::IDENTITY_FROM;
use peat_gateway_state::{Outcome, Space, query};
use proptest::test_runner::TestRunner;

use crate::support::make::{self, app, hash, org};
use crate::support::{Cluster, replay};

pub(crate) fn id(text: &str) -> ScopedId {
    ScopedId::parse(text).expect("a valid id")
}

pub(crate) fn grant() -> Grant {
    Grant { role: Role::OrgViewer, org_id: Some(org("acme")), app_id: Some(app("alpha")) }
}

pub(crate) fn person(name: &str) -> Person {
    Person {
        provider: id("acme:login"),
        subject: name.into(),
        name: name.into(),
        groups: vec!["staff".into()],
        method: "oidc".into(),
    }
}

pub(crate) fn holder(name: &str) -> Holder {
    Holder::Person { person: person(name), provider_session: Some("sid".into()) }
}

pub(crate) fn session_id(number: usize) -> ScopedId {
    id(&format!("acme:{}{number}", Session::id_prefix("admin")))
}

fn sign_in(number: usize, proof_until: Option<u64>) -> ChangeAccess {
    let proof = proof_until.map(|until| TimedHash { hash: hash("proof"), until });
    ChangeAccess::OpenSession(OpenSession {
        id: session_id(number),
        secret_hash: hash("s"),
        holder: holder("one"),
        proof,
        basis: None,
        secret: None,
    })
}

fn request_approval(act: GuardedAction) -> ChangeAccess {
    ChangeAccess::RequestApproval { id: id("acme:A"), act, reason: "why".into() }
}

fn rule(enabled: bool) -> ChangeAccess {
    ChangeAccess::SetTwoPersonRule { org_id: org("acme"), enabled }
}

/// One of each kind of change, ordered so that all succeed if a second person approves.
pub(crate) fn story() -> Vec<ChangeAccess> {
    let name = id("acme:login");
    let grantee = Grantee::group(id("acme:login"), "staff");
    vec![
        ChangeAccess::PutProvider(PutProvider {
            ends_sessions: false,
            name: name.clone(),
            replaces_revision: None,
            enabled: true,
            settings: "{}".into(),
            secret: Some(make::sealed(1)),
        }),
        ChangeAccess::GrantRole { grantee: grantee.clone(), grant: grant() },
        ChangeAccess::CreateApiToken(CreateApiToken {
            id: "T".into(),
            name: "deploy".into(),
            grant: grant(),
            networks: vec!["10.0.0.0/8".into()],
            secret_hash: hash("old"),
            valid_for_ms: 1000,
        }),
        sign_in(0, None),
        ChangeAccess::RotateApiToken(RotateApiToken {
            id: id("acme:T"),
            expected_revision: None,
            secret_hash: hash("new"),
            valid_for_ms: 9000,
            overlap_ms: 5000,
        }),
        ChangeAccess::NoteTokenUse(id("acme:T")),
        ChangeAccess::NoteSessionUse(session_id(0)),
        rule(false),
        request_approval(GuardedAction::LiftRule),
        ChangeAccess::Approve(id("acme:A")),
        ChangeAccess::DeleteApproval(id("acme:A")),
        ChangeAccess::EndSession(session_id(0)),
        ChangeAccess::EndOwnSessions(Some(org("acme"))),
        ChangeAccess::EndProviderSessions(EndProviderSessions {
            provider: name.clone(),
            subject: Some("one".into()),
            provider_session: Some("sid".into()),
            proof: None,
        }),
        ChangeAccess::DeleteApiToken(id("acme:T")),
        ChangeAccess::WithdrawRole(grantee.binding_id(&grant())),
        ChangeAccess::DeleteProvider { name, expected_revision: None },
    ]
}

/// `acme` with a provider, a binding, an API token and a session.
pub(crate) fn prepared() -> Cluster {
    let mut cluster = Cluster::with_acme();
    for change in story().into_iter().take(4) {
        cluster.done(change.into());
    }
    cluster
}

/// Returns `done` or the rejection code.
fn by(cluster: &mut Cluster, principal: &str, command: impl Into<Command>) -> String {
    match cluster.send_envelope(&Envelope::new(make::actor(principal), command.into())).outcome {
        Outcome::Rejected(rejection) => rejection.code,
        _ => "done".to_owned(),
    }
}

#[test]
fn every_access_change_needs_version_seven_and_all_but_usage_updates_are_audited() {
    let mut old = Cluster::with_acme_at(IDENTITY_FROM - 1);
    let mut cluster = Cluster::with_acme();
    for change in story() {
        assert_eq!(old.rejected(change.clone().into()), code::VERSION_NOT_ENABLED);
        let entries = cluster.rows.of(Space::Audit).len();
        let principal = if matches!(change, ChangeAccess::Approve(_)) { "two" } else { "admin" };
        assert_eq!(by(&mut cluster, principal, change.clone()), "done", "{change:?}");
        let is_note =
            matches!(change, ChangeAccess::NoteTokenUse(_) | ChangeAccess::NoteSessionUse(_));
        assert_eq!(cluster.rows.of(Space::Audit).len(), entries + usize::from(!is_note));
    }
}

#[test]
fn no_permission_outlives_its_provider_formation_or_organization() {
    let mut commands: Vec<Command> = story().into_iter().map(Into::into).collect();
    commands.extend([
        ChangeAccess::GrantRole {
            grantee: Grantee::person(id("acme:login"), "one"),
            grant: grant(),
        }
        .into(),
        ChangeLifecycle::Offboard { provider: id("acme:login"), name: "one".into() }.into(),
        make::delete_formation("acme", "alpha"),
        make::create_formation("acme", "alpha", "00000009"),
        make::delete_organization("acme"),
        make::create_organization("acme"),
    ]);
    let steps =
        proptest::collection::vec((proptest::sample::select(commands), 0..SESSION_LIFE_MS), 1..30);
    let held = TestRunner::deterministic().run(&steps, |steps| {
        let mut cluster = prepared();
        for (command, later_ms) in steps {
            cluster.now += later_ms;
            cluster.send(command);
            let count = |space| cluster.rows.of(space).len();
            assert_eq!(count(Space::RoleBinding), count(Space::GranteeRole));
            assert_eq!(count(Space::ProviderSecret), count(Space::Provider));
            let has_bindings = usize::from(count(Space::RoleBinding) > 0);
            assert!(has_bindings.max(count(Space::Session)) <= count(Space::Provider));
            assert!(has_bindings.max(count(Space::ApiToken)) <= count(Space::Formation));
            assert!(
                count(Space::Provider).max(count(Space::Approval)) <= count(Space::Organization)
            );
        }
        assert_eq!(replay(&cluster.log, &[7]).0, cluster.rows);
        Ok(())
    });
    held.unwrap();
}

#[test]
fn users_of_an_organizations_provider_cannot_get_roles_outside_it() {
    let mut cluster = prepared();
    cluster.done(make::create_organization("other"));
    for (role, scope) in [
        (Role::PlatformAdmin, None),
        (Role::PlatformAdmin, Some("acme")),
        (Role::OrgAdmin, None),
        (Role::OrgAdmin, Some("other")),
    ] {
        let grant = Grant { role, org_id: scope.map(org), app_id: None };
        let change =
            ChangeAccess::GrantRole { grantee: Grantee::person(id("acme:login"), "one"), grant };
        assert_eq!(cluster.rejected(change.into()), code::INVALID_GRANT);
    }
}

#[test]
fn provider_credential_is_single_use_even_after_it_is_purged() {
    let mut cluster = prepared();
    let until = Some(cluster.now + 60_000);
    cluster.done(sign_in(1, until).into());
    assert_eq!(cluster.rejected(sign_in(2, until).into()), code::PROOF_USED);
    cluster.now += 2 * SESSION_LIFE_MS;
    cluster.done(sign_in(3, None).into());
    assert_eq!(
        [Space::UsedProof, Space::Session].map(|space| cluster.rows.of(space).len()),
        [0, 1]
    );
    assert_eq!(cluster.rejected(sign_in(4, until).into()), code::PROOF_USED);
}

#[test]
fn use_extends_a_session_up_to_its_lifetime_and_never_revives_it() {
    for (pause_ms, uses) in [(SESSION_IDLE_MS, 0), (25 * 60_000, 28)] {
        let mut cluster = prepared();
        let survived = (0..100).take_while(|_| {
            cluster.now += pause_ms;
            cluster.done(ChangeAccess::NoteSessionUse(session_id(0)).into());
            !cluster.rows.of(Space::Session).is_empty()
        });
        assert_eq!(survived.count(), uses);
    }
}

#[test]
fn exceeding_the_session_limit_evicts_the_least_recently_used() {
    let mut cluster = prepared();
    for number in 1..=SESSIONS_PER_PRINCIPAL_MAX {
        cluster.now += 1;
        cluster.done(sign_in(number, None).into());
    }
    assert_eq!(cluster.rows.of(Space::Session).len(), SESSIONS_PER_PRINCIPAL_MAX);
    assert_eq!(query::scoped::<Session>(&cluster.rows, &session_id(0)).unwrap(), None);
}

fn days(count: u64) -> HistoryRetention {
    HistoryRetention { age_ms: Some(count * 86_400_000), bytes: None }
}

fn set_retention(retention: Option<HistoryRetention>) -> Command {
    let command = SetHistoryRetention { org_id: org("acme"), expected_revision: None, retention };
    Command::SetHistoryRetention(command)
}

#[test]
fn only_a_stricter_history_retention_needs_approval() {
    let cluster = &mut prepared();
    assert_eq!(by(cluster, "one (sso)", set_retention(Some(days(30)))), "done");
    cluster.done(rule(true).into());
    let also_by_size = HistoryRetention { bytes: Some(1 << 30), ..days(90) };
    assert_eq!(also_by_size.to_string(), "90 d and 1 GiB");
    for (retention, result) in [
        (Some(days(29)), code::APPROVAL_REQUIRED),
        (Some(also_by_size), code::APPROVAL_REQUIRED),
        (Some(days(30)), "done"),
        (Some(days(31)), "done"),
        (None, "done"),
        (Some(days(31)), code::APPROVAL_REQUIRED),
    ] {
        assert_eq!(by(cluster, "one (sso)", set_retention(retention)), result, "{retention:?}");
    }
}

#[test]
fn dangerous_action_needs_another_persons_unexpired_approval_of_the_same_action() {
    let org_id = org("acme");
    let app_id = app("alpha");
    let node_id = MeshNodeId::from_trusted("drone");
    let export = ExportCredentials { org_id: org_id.clone(), app_id: app_id.clone() };
    let eject = RevokeCertificate {
        org_id,
        app_id: app_id.clone(),
        node_id: node_id.clone(),
        reason: "lost".into(),
        eject: true,
        subject: None,
        revokes_token: None,
    };
    let actions = [
        (GuardedAction::DeleteOrganization, make::delete_organization("acme"), "done"),
        (
            GuardedAction::ExportCredentials(app_id.clone()),
            Command::ExportCredentials(export),
            "done",
        ),
        (
            GuardedAction::EjectNode { app_id, node_id },
            Command::RevokeCertificate(eject),
            code::NOT_FOUND,
        ),
        (GuardedAction::LiftRule, rule(false).into(), "done"),
        (GuardedAction::LimitHistory(days(30)), set_retention(Some(days(30))), "done"),
        (GuardedAction::LimitHistory(days(1)), set_retention(Some(days(1))), "done"),
    ];
    for (act, command, result) in &actions {
        let cluster = &mut prepared();
        cluster.done(rule(true).into());
        assert_eq!(by(cluster, "one (sso)", request_approval(act.clone())), "done");
        assert_eq!(
            by(cluster, "one (card)", ChangeAccess::Approve(id("acme:A"))),
            code::OWN_REQUEST
        );
        assert_eq!(by(cluster, "one (sso)", command.clone()), code::APPROVAL_REQUIRED);
        assert_eq!(by(cluster, "two (sso)", ChangeAccess::Approve(id("acme:A"))), "done");
        assert_eq!(by(cluster, "two (sso)", command.clone()), code::APPROVAL_REQUIRED);
        for (_, other, _) in actions.iter().filter(|other| other.0 != *act) {
            assert_eq!(by(cluster, "one (sso)", other.clone()), code::APPROVAL_REQUIRED);
        }
        let late = &mut Cluster { now: cluster.now + APPROVAL_LIFE_MS, ..cluster.clone() };
        assert_eq!(by(late, "one (sso)", command.clone()), code::APPROVAL_REQUIRED);
        assert_eq!(by(cluster, "one (sso)", command.clone()), *result);
        // An action that is rejected for another reason doesn't consume the approval.
        assert_eq!(cluster.rows.of(Space::Approval).is_empty(), *result == "done");
    }
}

#[test]
fn signing_out_everywhere_follows_the_subject_and_not_the_name() {
    let cluster = &mut prepared();
    let mut send = |subject: &str, name: &str, change: &dyn Fn(Person) -> ChangeAccess| {
        let person = Person { subject: subject.into(), ..person(name) };
        let identity = Identity::Person(person.id());
        let origin = Origin { identity, bindings: Vec::new(), aliases: Vec::new(), guard: None };
        let envelope = Envelope::new(make::actor(&person.principal()), change(person).into());
        assert_eq!(cluster.send_envelope(&envelope.with_origin(origin)).outcome, Outcome::Done);
    };
    let open = |person: Person| {
        let ChangeAccess::OpenSession(open) = sign_in(0, None) else { unreachable!() };
        let id = id(&format!("acme:{}{}", Session::id_prefix(&person.principal()), person.subject));
        let holder = Holder::Person { person, provider_session: None };
        ChangeAccess::OpenSession(OpenSession { id, holder, ..open })
    };
    for (subject, name) in [("a1", "ann"), ("a1", "anne"), ("a2", "ann")] {
        send(subject, name, &open);
    }
    send("a1", "ann", &|_| ChangeAccess::EndOwnSessions(Some(org("acme"))));
    let sessions =
        |subject| query::sessions_of_person(&cluster.rows, &person(subject).id()).unwrap();
    assert_eq!([sessions("a1").len(), sessions("a2").len()], [0, 1]);
}
