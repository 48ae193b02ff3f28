//! Samples of the stored types for providers, roles, API tokens, sessions and approvals.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::MeshNodeId;
use peat_gateway_state::record::*;
use peat_gateway_state::{Outcome, codec};

use super::Samples;
use crate::callers::{grant, holder, id, person, story};
use crate::support::make::{self, app, hash, org, sink_id};

pub(super) fn add(samples: &mut Samples) {
    samples.add_variants(&story());
    samples.add_variants(&[Command::from(ChangeAccess::EndOwnSessions(None))]);
    for change in story() {
        match change {
            ChangeAccess::PutProvider(c) => samples.add("full", &c),
            ChangeAccess::CreateApiToken(c) => samples.add("full", &c),
            ChangeAccess::RotateApiToken(c) => samples.add("full", &c),
            ChangeAccess::OpenSession(c) => samples.add("full", &c),
            ChangeAccess::EndProviderSessions(c) => samples.add("full", &c),
            _ => {}
        }
    }
    let actions =
        (40u8..=53).map(|number| codec::decode_exact(&codec::encode(&number)).expect("an action"));
    samples.add_variants(&actions.collect::<Vec<AuditAction>>());
    samples.add_variants(&[AuditAction::SaveSnapshot]);
    samples.add("method", &Actor { method: Some("oidc".into()), ..make::actor("one") });
    samples.add_variants(Role::ALL);
    samples.add_variants(&[
        Holder::AdminToken(hash("a")),
        Holder::ApiToken { id: id("T"), secret_hash: hash("t") },
        holder("one"),
    ]);
    samples.add_variants(&[
        GuardedAction::DeleteOrganization,
        GuardedAction::ExportCredentials(app("alpha")),
        GuardedAction::EjectNode {
            app_id: app("alpha"),
            node_id: MeshNodeId::from_trusted("drone"),
        },
        GuardedAction::LiftRule,
        GuardedAction::LimitHistory(HistoryRetention { age_ms: Some(7), bytes: Some(300) }),
        GuardedAction::DeleteFormation(app("alpha")),
        GuardedAction::DeleteSink(sink_id("S1")),
        GuardedAction::DiscardDeadLetters(sink_id("S1")),
        GuardedAction::SkipEvents(sink_id("S1")),
        GuardedAction::Change("stop forwarding".into()),
    ]);
    records(samples);
}

fn identities(samples: &mut Samples, token: &ApiToken, approval: &Approval) {
    let ann = person("one").id();
    let identity = || Identity::Person(ann.clone());
    samples.add("full", &ann);
    samples.add_variants(&[Identity::Admin, identity(), Identity::Token(id("acme:T"))]);
    let sponsor = Sponsor { identity: Identity::Admin, index: 300, granted_role: true };
    samples.add("full", &sponsor);
    let aliases = vec!["one".to_owned()];
    let party = Party {
        identity: identity(),
        aliases: aliases.clone(),
        sponsors: vec![sponsor],
        index: 301,
    };
    samples.add("full", &party);
    samples.add("requester", &Approval { requester: Some(party), ..approval.clone() });
    samples.add("denied", &Approval { denied_by: Some("two".into()), ..approval.clone() });
    samples.add("creator", &ApiToken { creator: Some(identity()), ..token.clone() });
    let guard = Guard { org_id: Some(org("acme")), action: GuardedAction::LiftRule };
    samples.add("full", &guard);
    let origin =
        Origin { identity: identity(), bindings: vec![id("B")], aliases, guard: Some(guard) };
    samples.add("full", &origin);
    let envelope = Envelope::new(make::actor("one"), ChangeAccess::EndOwnSessions(None).into());
    samples.add("origin", &envelope.with_origin(origin));
    let denial = RejectionRecord {
        org_id: Some(org("acme")),
        actor: make::actor("one"),
        target: "GET /orgs/{org_id}".into(),
        code: "forbidden".into(),
        count: 1,
        details: Some(vec![AuditDetail::actor_id(&ann)]),
    };
    samples.add("details", &denial);
}

fn records(samples: &mut Samples) {
    let stamp = || Stamp { revision: 300, changed_by: "admin".into(), changed_at: 7 };
    let secret = |until| TimedHash { hash: hash("t"), until };
    let provider = Provider {
        name: id("sso"),
        enabled: true,
        settings: "{}".into(),
        secret_version: 2,
        fetched: None,
        created_at: 5,
        stamp: stamp(),
    };
    let binding =
        RoleBinding { grantee: Grantee::group(id("sso"), "staff"), grant: grant(), stamp: stamp() };
    let token = ApiToken {
        id: id("acme:T"),
        name: "deploy".into(),
        grant: grant(),
        networks: vec!["10.0.0.0/8".into()],
        secret: secret(9),
        previous: Some(secret(8)),
        last_used_at: Some(6),
        stamp: stamp(),
        creator: None,
    };
    let approval = Approval {
        id: id("acme:A"),
        act: GuardedAction::LiftRule,
        reason: "why".into(),
        requested_by: "one".into(),
        requested_at: 5,
        approved_by: Some("two".into()),
        requester: None,
        denied_by: None,
    };
    let session = Session {
        id: id("S"),
        secret_hash: hash("s"),
        principal: "one".into(),
        holder: holder("one"),
        source: "192.0.2.1".into(),
        created_at: 5,
        last_used_at: 6,
        basis: None,
    };
    samples.add("full", &stamp());
    samples.add("full", &secret(9));
    samples.add("full", &grant());
    samples.add("full", &person("one"));
    samples.add("full", &provider);
    samples.add("fetched", &Provider { fetched: Some("{}".into()), ..provider.clone() });
    samples.add_variants(&[ChangeAccess::StoreFetched {
        name: id("sso"),
        revision: 300,
        fetched: "{}".into(),
        summary: "metadata".into(),
    }]);
    samples.add("full", &binding);
    samples.add("full", &binding.grantee);
    samples.add("full", &binding.id());
    samples.add("full", &token);
    samples.add("full", &approval);
    samples.add("full", &session);
    identities(samples, &token, &approval);
    samples.add_variants(&[
        Outcome::Provider(provider.into()),
        Outcome::RoleBinding(binding.into()),
        Outcome::ApiToken(token.into()),
        Outcome::Approval(approval.into()),
    ]);
}
