//! Golden bytes of the records and commands of presence, notifiers and kept versions.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::internal::{FormerKey, FormerKeys, KeyChange};
use peat_gateway_state::record::*;

use super::Samples;
use crate::support::make::{self, app, doc, org};

pub(super) fn add(samples: &mut Samples, fence: Fence) {
    let mut extensions = presence(samples, fence);
    extensions.extend(notifiers(samples, fence));
    let mut past = PastVersion::default();
    (past.from, past.until, past.document_sequence) = (1, 2, 3);
    (past.sender, past.content, past.is_wrapped) = (Some(PublicKey([1; 32])), b"{}".to_vec(), true);
    samples.add("full", &past);
    let mut policy = CollectionPolicy::default();
    policy.keep_versions_ms = Some(1000);
    samples.add("keeping", &policy);
    let trim = TrimPastVersions::new(fence, (org("acme"), app("alpha")), vec![doc("a")]);
    samples.add("full", &trim);
    extensions.push(Extension::TrimPastVersions(trim));
    samples.add_variants(&extensions);
}

fn presence(samples: &mut Samples, fence: Fence) -> Vec<Extension> {
    let (device, formation) = (PublicKey([1; 32]), (org("acme"), app("alpha")));
    samples.add_variants(PresenceState::ALL);
    let mut expectation = Expectation::default();
    (expectation.interval_ms, expectation.muted_until) = (Some(1), Some(2));
    samples.add("full", &expectation);
    let mut settings = PresenceSettings::default();
    (settings.expectation, settings.heartbeat_collection) = (expectation, Some("beacons".into()));
    samples.add("full", &settings);
    let mut own = DevicePresence::default();
    (own.state, own.since, own.last_contact) = (Some(PresenceState::Silent), 1, Some(2));
    (own.expectation, own.is_retired) = (expectation, true);
    samples.add("full", &own);
    let mut hour = ContactHour::default();
    (hour.hour, hour.minutes, hour.connections, hour.received_bytes) = (1, 2, 3, 4);
    (hour.sent_bytes, hour.sent_packets, hour.lost_packets, hour.round_trip_ms) =
        (5, 6, 7, Some(8));
    samples.add("full", &hour);
    let mut link = LinkReport::default();
    link.outstanding_sample = Some(vec![doc("a")]);
    samples.add("outstanding", &link);
    (link.undelivered, link.excess_since, link.moved_at) = (Some(1), Some(2), Some(3));
    samples.add("undelivered", &link);
    samples.add_variants(&[KeyChange::Reissued, KeyChange::Rekeyed, KeyChange::Replaced]);
    let (successor, change) = (PublicKey([2; 32]), KeyChange::Replaced);
    let former = FormerKey { key: device, successor, change, changed_at: 1 };
    samples.add("full", &former);
    samples.add("full", &FormerKeys(vec![former]));
    samples.add_variants(
        &[PresenceChange::Replace, PresenceChange::Rekey, PresenceChange::Unlink]
            .map(|change| change(device)),
    );
    let changes = [
        PresenceChange::Interval(Some(1)),
        PresenceChange::Mute(Some(2)),
        PresenceChange::Retire(true),
        PresenceChange::HeartbeatCollection(Some("beacons".into())),
    ];
    samples.add_variants(&changes);
    let change = ChangePresence::new(formation.clone(), Some(device), changes.into());
    samples.add("full", &change);
    let mut transition = Transition::new(device, Some(PresenceState::Silent), Some(1));
    transition.event = Some("{}".into());
    samples.add("full", &transition);
    let report = ReportPresence::new(fence, formation, vec![transition]);
    samples.add("full", &report);
    vec![Extension::ChangePresence(change), Extension::ReportPresence(report)]
}

fn notifiers(samples: &mut Samples, fence: Fence) -> Vec<Extension> {
    let id = (Some(org("acme")), "ops".to_owned());
    samples.add_variants(&[NotifierFormat::Json, NotifierFormat::Slack]);
    let mut settings = NotifierSettings::default();
    (settings.origin, settings.format) = ("https://chat".into(), NotifierFormat::Slack);
    (settings.delay_ms, settings.heartbeat_interval_ms) = (1, Some(2));
    samples.add("full", &settings);
    let mut problem = NotifiedProblem::default();
    (problem.kind, problem.org_id, problem.node) = ("k".into(), Some("o".into()), Some("n".into()));
    (problem.subject, problem.message, problem.since) = ("s".into(), "m".into(), 1);
    samples.add("full", &problem);
    let mut ended = problem.clone();
    (ended.link, ended.ending) = (Some("l".into()), Some("muted".into()));
    samples.add("ended", &ended);
    let mut notification = Notification::default();
    (notification.index, notification.at, notification.raised) = (1, 2, vec![problem.clone()]);
    samples.add("full", &notification);
    let mut notifier = Notifier::default();
    ((notifier.org_id, notifier.name), notifier.settings) = (id.clone(), settings.clone());
    (notifier.revision, notifier.open, notifier.pending) =
        (1, vec![problem.clone()], Some(notification));
    (notifier.delivered_at, notifier.failure) = (Some(2), Some("f".into()));
    samples.add("full", &notifier);
    let set = SetNotifier::new(id.clone(), Some(1), Some((settings, make::sealed(1))));
    samples.add("full", &set);
    samples.add_variants(&[
        NotifierUpdate::Queue(vec![problem]),
        NotifierUpdate::Delivered(1),
        NotifierUpdate::Failed("f".into()),
    ]);
    let report = ReportNotifier::new(fence, id, 1, NotifierUpdate::Delivered(2));
    samples.add("full", &report);
    vec![Extension::SetNotifier(set), Extension::ReportNotifier(report)]
}
