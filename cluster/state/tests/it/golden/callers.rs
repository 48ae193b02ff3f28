//! Samples of the stored types for providers, roles, API tokens, sessions and approvals.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::MeshNodeId;
use peat_gateway_state::record::*;
use peat_gateway_state::{Outcome, codec};

use super::Samples;
use crate::callers::{grant, holder, id, person, story};
use crate::support::make::{self, app, hash};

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
    ]);
    records(samples);
}

fn records(samples: &mut Samples) {
    let stamp = || Stamp { revision: 300, changed_by: "admin".into(), changed_at: 7 };
    let secret = |until| TimedHash { hash: hash("t"), until };
    let provider = Provider {
        name: id("sso"),
        enabled: true,
        settings: "{}".into(),
        secret_version: 2,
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
    };
    let approval = Approval {
        id: id("acme:A"),
        act: GuardedAction::LiftRule,
        reason: "why".into(),
        requested_by: "one".into(),
        requested_at: 5,
        approved_by: Some("two".into()),
    };
    let session = Session {
        id: id("S"),
        secret_hash: hash("s"),
        principal: "one".into(),
        holder: holder("one"),
        source: "192.0.2.1".into(),
        created_at: 5,
        last_used_at: 6,
    };
    samples.add("full", &stamp());
    samples.add("full", &secret(9));
    samples.add("full", &grant());
    samples.add("full", &person("one"));
    samples.add("full", &provider);
    samples.add("full", &binding);
    samples.add("full", &binding.grantee);
    samples.add("full", &binding.id());
    samples.add("full", &token);
    samples.add("full", &approval);
    samples.add("full", &session);
    samples.add_variants(&[
        Outcome::Provider(provider.into()),
        Outcome::RoleBinding(binding.into()),
        Outcome::ApiToken(token.into()),
        Outcome::Approval(approval.into()),
    ]);
}
