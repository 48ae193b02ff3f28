//! Golden bytes of the records and commands of links.

use peat_gateway_state::Command;
use peat_gateway_state::command::{
    ChangeClock, ChangeFormationSettings, ChangeLinks, ChangeSecuritySettings, ClockJump,
    ContinueDeletion, Fence, LinkChange, ReportLinks,
};
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::record::{DeviceLinkSettings, LinkReport, LinkSettings, PendingDeletion};

use super::Samples;
use crate::support::make::{app, org};

pub(super) fn add(samples: &mut Samples, fence: Fence) {
    let device = PublicKey([1; 32]);
    let mut report = LinkReport::default();
    report.received_bytes = 1;
    report.sent_bytes = 2;
    report.sent_packets = 3;
    report.lost_packets = 4;
    report.connections = 5;
    report.round_trip_ms = Some(6);
    report.capacity_bytes_per_second = Some(7);
    report.checked_at = Some(8);
    report.is_checking = true;
    report.budget_hour = 9;
    report.budget_spent_bytes = 10;
    samples.add("full", &report);
    let mut own = DeviceLinkSettings::default();
    own.hourly_budget_bytes = Some(1);
    own.check_requested_at = Some(2);
    own.dismissed_at = Some(3);
    samples.add("full", &own);
    let mut settings = LinkSettings::default();
    settings.formation = own;
    settings.devices = [(device, own)].into();
    samples.add("full", &settings);
    samples.add_variants(&[LinkChange::SetBudget(Some(1)), LinkChange::Check, LinkChange::Dismiss]);
    let change = ChangeLinks::new((org("acme"), app("alpha")), Some(device), LinkChange::Check);
    samples.add("full", &change);
    let mut named = change.clone();
    named.derived_names = Some(vec![MeshNodeId::from_trusted("unit-1")]);
    samples.add("named", &named);
    let reports = ReportLinks::new(fence, (org("acme"), app("alpha")), vec![(device, report)]);
    samples.add("full", &reports);
    let change = Command::ChangeLinks(change);
    samples.add_nested(&[change.clone(), Command::ReportLinks(reports)]);
    samples.add("Extension", &change);
    let changes = vec![("a_ms".to_owned(), Some("1".to_owned())), ("b".to_owned(), None)];
    let security = ChangeSecuritySettings { changes: changes.clone(), encrypted_keys: None };
    samples.add("full", &security);
    samples.add_nested(&[Command::ChangeSecuritySettings(security)]);
    let settings = ChangeFormationSettings { org_id: org("acme"), app_id: app("alpha"), changes };
    samples.add("full", &settings);
    samples.add_nested(&[Command::ChangeFormationSettings(settings)]);
    let jump = ClockJump { from: 1, to: 2 };
    let deletion = ContinueDeletion { fence, org_id: org("acme") };
    samples.add("full", &jump);
    samples.add("full", &deletion);
    samples.add_variants(&[
        ChangeClock::RecordJump(jump),
        ChangeClock::Confirm,
        ChangeClock::Reset,
        ChangeClock::ForceReset,
    ]);
    samples.add_nested(&[
        Command::ChangeClock(ChangeClock::Reset),
        Command::ContinueDeletion(deletion),
    ]);
    samples.add(
        "full",
        &PendingDeletion {
            app_id: Some(app("alpha")),
            rows: Some((0x60, vec![1])),
            sends_after: Some(vec![2]),
        },
    );
}
