//! Golden bytes of the records and fields of cluster version 12.

use peat_gateway_state::command::*;
use peat_gateway_state::record::{RecoveryLog, *};

use super::Samples;
use crate::support::enroll;
use crate::support::make::{app, org, sink_id};

pub(super) fn add(samples: &mut Samples) {
    let owed = vec![(sink_id("S1"), 2)];
    samples
        .add("full", &DeletedContent { app_id: app("alpha"), through: 3, owed, is_removed: true });
    let delete = DeleteFormation {
        org_id: org("acme"),
        app_id: app("alpha"),
        expected_revision: None,
        sends_deletions: Some(true),
    };
    samples.add("sends-deletions", &delete);

    let Command::RevokeCertificate(revoke) = enroll::revoke("acme", "alpha", "n1", false) else {
        unreachable!()
    };
    samples.add("revokes-token", &RevokeCertificate { revokes_token: Some(true), ..revoke });
    let ended =
        Offboarded { enrollment_tokens: Some(1), role_bindings: Some(2), ..Offboarded::default() };
    samples.add("tokens-and-bindings", &ended);
    samples.add(
        "missed-deletions",
        &OrganizationCounters { missed_deletions: Some(1), ..Default::default() },
    );

    let mut set = SetPolicies::new((org("acme"), app("alpha")), None, Vec::new());
    set.peat_defaults = Some(false);
    samples.add("peat-defaults", &set);
    let mut policies = CollectionPolicies::default();
    policies.peat_defaults = Some(true);
    samples.add("peat-defaults", &policies);
    let mut deletion = Deletion::by_gateway(DeletionReason::SoftDeleted);
    deletion.keeps_history = Some(true);
    samples.add("keeps-history", &deletion);
    let log = RecoveryLog { requires_fips: Some(true), ..RecoveryLog::default() };
    samples.add("requires-fips", &log);
    let log = RecoveryLog { outbound_allow: Some(r#"["a"]"#.into()), ..RecoveryLog::default() };
    samples.add("outbound-allow", &log);
    let provider = crate::callers::id("acme:login");
    let subjects = [
        AccessSubject::Role(crate::callers::id("acme:B")),
        AccessSubject::User(provider.clone(), "U".into()),
        AccessSubject::Person(provider, "one".into()),
    ];
    samples.add_variants(&subjects);
    let access = subjects.map(|subject| AccessDecision { subject, order: 7, is_ended: true });
    samples.add("full", &access[0]);
    samples.add("access", &RecoveryLog { access: Some(access.into()), ..RecoveryLog::default() });
    let require = ChangeSecuritySettings { changes: Vec::new(), encrypted_keys: Some(vec![7]) };
    samples.add("encrypted-keys", &require);
}
