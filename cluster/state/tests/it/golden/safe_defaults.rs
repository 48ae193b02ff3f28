//! Golden bytes of the records and fields of cluster version 12.

use peat_gateway_state::command::*;
use peat_gateway_state::record::{RecoveryLog, *};

use super::Samples;
use crate::support::enroll;
use crate::support::make::{self, app, org, sink_id};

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
    add_device_time(samples);
}

fn add_device_time(samples: &mut Samples) {
    let mut policy = make::policy("tracks");
    policy.time_field = Some("gps.time".into());
    samples.add("time-field", &policy);
    let reported = ReportedTime { field: "timestamp".into(), unix_ms: Some(1_700_000_000_000) };
    samples.add("full", &reported);
    let time = reported.clone().judge(1_700_000_000_009);
    samples.add("full", &time);
    samples.add("reported-time", &NewEvent { reported_time: Some(reported), ..super::change() });
    samples.add_variants(&[
        ClockReading::Plausible(1),
        ClockReading::Missing,
        ClockReading::Implausible,
        ClockReading::Ahead(2),
    ]);
    let order = TimeOrder { latest: 3, disorder_ms: 4 };
    samples.add("full", &order);
    let clock_reading = Some(time.reading);
    samples.add("device-time", &Arrival { at: 5, sender: enroll::key(1), clock_reading });
    let mut past = PastVersion::default();
    past.clock_reading = clock_reading;
    past.until_device_time = Some(6);
    samples.add("device-time", &past);
    let head = Document { device_time: Some(time), time_order: Some(order), ..Document::default() };
    samples.add("device-time", &head);
    let event = RunEvent {
        change_hash: make::hash("h"),
        patches: Vec::new(),
        wrapping: None,
        images: None,
        device_time: head.device_time,
    };
    samples.add("device-time", &event);
    let device_time = Some(true);
    samples.add("device-time", &CreateSink { device_time, ..make::new_sink("acme", "S2") });
    samples.add("device-time", &UpdateSink { device_time, ..make::sink_change("acme", "S2") });
}
