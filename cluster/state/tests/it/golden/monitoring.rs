//! Golden bytes of the records and commands of presence, notifiers and kept versions.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::record::{FormerKey, FormerKeys, KeyChange, ListedDevice, *};

use super::Samples;
use crate::support::make::{self, app, doc, org};

pub(super) fn add(samples: &mut Samples, fence: Fence) {
    let mut extensions = presence(samples, fence);
    extensions.extend(notifiers(samples, fence));
    let mut past = PastVersion::default();
    past.from = 1;
    past.until = 2;
    past.document_sequence = 3;
    past.sender = Some(PublicKey([1; 32]));
    past.content = b"{}".to_vec();
    past.is_wrapped = true;
    samples.add("full", &past);
    let mut policy = CollectionPolicy::default();
    policy.keep_versions_ms = Some(1000);
    samples.add("keeping", &policy);
    let trim = TrimPastVersions::new(fence, (org("acme"), app("alpha")), vec![doc("a")]);
    samples.add("full", &trim);
    extensions.push(Command::TrimPastVersions(trim));
    samples.add_nested(&extensions);
}

fn presence(samples: &mut Samples, fence: Fence) -> Vec<Command> {
    let device = PublicKey([1; 32]);
    let formation = (org("acme"), app("alpha"));
    samples.add_variants(PresenceState::ALL);
    let mut expectation = Expectation::default();
    expectation.interval_ms = Some(1);
    expectation.muted_until = Some(2);
    samples.add("full", &expectation);
    let mut settings = PresenceSettings::default();
    settings.expectation = expectation;
    settings.heartbeat_collection = Some("beacons".into());
    samples.add("full", &settings);
    settings.selectors.insert("team = \"north\"".into(), expectation);
    samples.add("selectors", &settings);
    let name = MeshNodeId::from_trusted("unit-1");
    let mut listed = ListedDevice::new(name.clone(), 1);
    listed.labels.insert("team".into(), "north".into());
    samples.add("full", &listed);
    samples.add_variants(&[
        PresenceChange::List(
            name.clone(),
            [("a".into(), Some("b".into())), ("c".into(), None)].into(),
        ),
        PresenceChange::Unlist(name),
        PresenceChange::SelectorInterval("a pr".into(), Some(1)),
        PresenceChange::SelectorMute("a pr".into(), Some(2)),
    ]);
    let mut own = DevicePresence::default();
    own.state = Some(PresenceState::Silent);
    own.since = 1;
    own.last_contact = Some(2);
    own.expectation = expectation;
    own.is_retired = true;
    samples.add("full", &own);
    let mut hour = ContactHour::default();
    hour.hour = 1;
    hour.minutes = 2;
    hour.connections = 3;
    hour.received_bytes = 4;
    hour.sent_bytes = 5;
    hour.sent_packets = 6;
    hour.lost_packets = 7;
    hour.round_trip_ms = Some(8);
    samples.add("full", &hour);
    let mut link = LinkReport::default();
    link.outstanding_sample = Some(vec![doc("a")]);
    samples.add("outstanding", &link);
    link.undelivered = Some(1);
    link.excess_since = Some(2);
    link.moved_at = Some(3);
    samples.add("undelivered", &link);
    samples.add_variants(&[KeyChange::Reissued, KeyChange::Rekeyed, KeyChange::Replaced]);
    let successor = PublicKey([2; 32]);
    let change = KeyChange::Replaced;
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
    let mut named = change.clone();
    named.derived_names = Some(vec![MeshNodeId::from_trusted("unit-1")]);
    samples.add("named", &named);
    let mut transition = Transition::new(device, Some(PresenceState::Silent), Some(1));
    transition.event = Some("{}".into());
    samples.add("full", &transition);
    let report = ReportPresence::new(fence, formation, vec![transition]);
    samples.add("full", &report);
    vec![Command::ChangePresence(change), Command::ReportPresence(report)]
}

fn notifiers(samples: &mut Samples, fence: Fence) -> Vec<Command> {
    let id = (Some(org("acme")), "ops".to_owned());
    samples.add_variants(&[NotifierFormat::Json, NotifierFormat::Slack]);
    let mut settings = NotifierSettings::default();
    settings.origin = "https://chat".into();
    settings.format = NotifierFormat::Slack;
    settings.delay_ms = 1;
    settings.heartbeat_interval_ms = Some(2);
    samples.add("full", &settings);
    let mut selective = settings.clone();
    selective.selector = Some("a pr".into());
    samples.add("selector", &selective);
    let mut problem = NotifiedProblem::default();
    problem.kind = "k".into();
    problem.org_id = Some("o".into());
    problem.node = Some("n".into());
    problem.subject = "s".into();
    problem.message = "m".into();
    problem.since = 1;
    samples.add("full", &problem);
    let mut ended = problem.clone();
    ended.link = Some("l".into());
    ended.ending = Some("muted".into());
    samples.add("ended", &ended);
    let mut notification = Notification::default();
    notification.index = 1;
    notification.at = 2;
    notification.raised = vec![problem.clone()];
    samples.add("full", &notification);
    let mut notifier = Notifier::default();
    (notifier.org_id, notifier.name) = id.clone();
    notifier.settings = settings.clone();
    notifier.revision = 1;
    notifier.open = vec![problem.clone()];
    notifier.pending = Some(notification);
    notifier.delivered_at = Some(2);
    notifier.failure = Some("f".into());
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
    vec![Command::SetNotifier(set), Command::ReportNotifier(report)]
}
