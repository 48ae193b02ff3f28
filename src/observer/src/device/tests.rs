//! What a device's summary counts, from which the formation's status is derived.

use peat_gateway_mesh::negentropy::{Bound, Mode, item_id};

use super::tracker::QUEUED_REPLIES_MAX;
use super::*;

const KEY: PublicKey = PublicKey([1; 32]);
const LINK: LinkId = 1;

/// One connected device, whose link has a round trip of 300 ms.
struct Fixture {
    devices: Devices,
    sample: Sample,
    now: Moment,
}

impl Fixture {
    fn new() -> Self {
        let now = Moment::now();
        let mut devices = Devices::new(MemoryBudget::of_bytes(1 << 30), now);
        let mut sample = Sample::default();
        sample.stats.round_trip = Duration::from_millis(300);
        devices.connect(LINK, KEY, now);
        devices.attach(LINK, LinkTraits::default(), sample, now);
        let mut fixture = Self { devices, sample, now };
        // The device has no documents yet.
        fixture.round(0);
        let summary = [(Bound::INFINITY, Mode::IdList(Vec::new()))];
        fixture.devices.take_response(LINK, &summary, |_| Ok::<_, ()>(()), fixture.now).unwrap();
        (0..20).for_each(|_| _ = fixture.round(60));
        assert_eq!(fixture.status(), (0, false));
        fixture
    }

    /// Ends a round in which a datagram of this size has arrived, if any.
    fn round(&mut self, bytes: u64) -> Pace {
        let before = self.sample.stats;
        self.sample.stats.received_bytes += bytes;
        self.sample.stats.received_datagrams += u64::from(bytes > 0);
        self.now.instant += Duration::from_secs(1);
        self.devices.run_round(LINK, &before, &self.sample, self.now).0
    }

    fn push(&mut self, key: &str, pending: Option<Pending>) -> Handling {
        self.report(key, false, pending)
    }

    fn report(&mut self, key: &str, is_listed: bool, pending: Option<Pending>) -> Handling {
        let document = DocumentKey::from_trusted(key);
        let mention = Mention { is_listed, is_snapshot: true, bytes: 250 };
        let handling = self.devices.classify(LINK, &document, mention).unwrap();
        let has_events = pending.is_none();
        let effect =
            Effect { pending, has_events, is_change: true, is_irregular: false, is_active: false };
        self.devices.record_message(&document, mention, handling, effect, self.now.instant);
        handling
    }

    /// Returns the outstanding documents, and whether the device is being checked.
    fn status(&mut self) -> (u64, bool) {
        let summary = self
            .devices
            .summarize(0, self.now.instant)
            .pop()
            .map(|(_, one)| one)
            .unwrap_or_default();
        (summary.outstanding, summary.report.is_checking)
    }
}

#[test]
fn backlog_of_queued_acknowledgments_is_outstanding() {
    let mut fixture = Fixture::new();
    for (queued, outstanding) in
        [(QUEUED_REPLIES_MAX - 1, 0), (QUEUED_REPLIES_MAX, QUEUED_REPLIES_MAX), (0, 0)]
    {
        fixture.sample.queued_replies = queued;
        fixture.round(60);
        assert_eq!(fixture.status().0, outstanding);
    }
}

#[test]
fn whatever_was_not_stored_survives_a_disconnect_until_another_device_delivers_it() {
    let mut fixture = Fixture::new();
    let hash = ChangeHash([7; 32]);
    let reasons = [
        Pending::Requested(vec![hash]),
        Pending::Deferred,
        Pending::Dropped(None),
        Pending::Uncommitted(9),
    ];
    for (number, pending) in reasons.into_iter().enumerate() {
        fixture.push(&format!("tracks:{number}"), Some(pending));
    }
    fixture.round(60);
    fixture.devices.disconnect(LINK, &fixture.sample, fixture.now.instant);
    assert_eq!(fixture.status(), (4, false));
    fixture.devices.record_stored(&DocumentKey::from_trusted("tracks:0"), |known| *known == hash);
    assert_eq!(fixture.status(), (3, false));
    fixture.devices.dismiss(&KEY);
    assert_eq!(fixture.status(), (0, false));
}

#[test]
fn round_trip_time_outlasts_the_connection_and_the_leader() {
    let Fixture { mut devices, sample, now } = Fixture::new();
    devices.disconnect(LINK, &sample, now.instant);
    let (_, mut summary) = devices.summarize(0, now.instant).remove(0);
    assert_eq!(summary.report.round_trip_ms, Some(300));
    summary.outstanding = 1;
    let mut successor = Devices::new(MemoryBudget::of_bytes(1 << 30), now);
    successor.restore(KEY, summary, now.instant);
    assert_eq!(successor.summarize(0, now.instant)[0].1.report.round_trip_ms, Some(300));
}

#[test]
fn burst_that_ends_in_silence_is_cut_short() {
    for (last_bytes, outstanding) in [(0, 1), (60, 0)] {
        let mut fixture = Fixture::new();
        for round in 0..3 {
            (0..3).for_each(|number| _ = fixture.push(&format!("tracks:{round}-{number}"), None));
            fixture.round(1200);
        }
        (0..10).for_each(|_| _ = fixture.round(last_bytes));
        assert_eq!(fixture.status().0, outstanding);
        fixture.devices.disconnect(LINK, &fixture.sample, fixture.now.instant);
        assert_eq!(fixture.status().0, outstanding);
    }
}

/// The stored summary is all that the next leader knows, so every round counts, and not only the disconnect.
#[test]
fn burst_stays_outstanding_until_a_check_has_looked_for_the_rest() {
    for (is_connect_check, rounds) in
        [false, true].into_iter().flat_map(|one| (1..20).map(move |n| (one, n)))
    {
        let mut fixture = Fixture::new();
        if is_connect_check {
            fixture.devices.attach(LINK, LinkTraits::default(), fixture.sample, fixture.now);
        }
        (0..100).for_each(|number| _ = fixture.push(&format!("tracks:{number}"), None));
        for round in 0..rounds {
            fixture.round(60);
            assert!(fixture.status().0 > 0, "round {round}, connect check: {is_connect_check}");
        }
        fixture.devices.disconnect(LINK, &fixture.sample, fixture.now.instant);
        assert!(fixture.status().0 > 0, "after {rounds} rounds, connect check: {is_connect_check}");
    }
}

#[test]
fn pushes_that_fill_the_link_yield_to_critical_ones_and_get_few_streams() {
    let mut fixture = Fixture::new();
    assert!(!fixture.push("tracks:live", None).source.is_backlog);
    let unlimited = fixture.round(60).peer_streams();
    fixture.sample.stats.round_trip = Duration::from_secs(3);
    for round in 0..10 {
        (0..5).for_each(|number| _ = fixture.push(&format!("tracks:{round}-{number}"), None));
        assert!(fixture.round(1400).peer_streams() < unlimited / 4);
    }
    let track = fixture.push("tracks:late", None).source;
    let command = fixture.push("commands:1", None).source;
    assert!(track.is_backlog && !track.needs_probe, "{track:?}");
    assert!(!command.is_backlog && command.needs_probe, "{command:?}");
    assert_eq!(fixture.status().0, 1);
}

/// A device suppresses a write that closely follows a push, and its backlog looks like any other push.
#[test]
fn every_change_outside_a_list_is_followed_by_a_probe_or_a_list() {
    let times = (0..15).flat_map(|at| (0..15).map(move |answered_at| (at, answered_at)));
    let contacts = [(false, false), (true, false), (true, true)];
    let causes = contacts.into_iter().flat_map(|contact| [(contact, false), (contact, true)]);
    let cases = times.flat_map(|times| [(0, times), (20, times)]);
    for ((backlog, (at, answered_at)), ((connects, is_offered), is_requested)) in
        cases.flat_map(|case| causes.clone().map(move |cause| (case, cause)))
    {
        let mut fixture = Fixture::new();
        if connects {
            fixture.devices.attach(LINK, LinkTraits::default(), fixture.sample, fixture.now);
        }
        if is_offered {
            assert!(!fixture.push("tracks:live", None).source.needs_probe);
        }
        if is_requested {
            let account = &mut fixture.devices.tracker(KEY, fixture.now.instant).account;
            account.settings.check_requested_at = Some(account.report.checked_at.unwrap() + 1);
        }
        let mut is_covered = false;
        for round in 0..20 {
            if round == at {
                (0..backlog).for_each(|number| _ = fixture.push(&format!("tracks:{number}"), None));
                let handling = fixture.push("tracks:live", None);
                // While the document is being requested, its message is the list's entry.
                is_covered = handling.source.needs_probe || handling.is_listed;
            }
            fixture.round(60);
            if round >= answered_at {
                // The device has no documents besides those that it has pushed.
                let keys = (0..backlog).map(|number| format!("tracks:{number}"));
                let live = (is_offered || round >= at).then(|| "tracks:live".to_owned());
                let keys = keys.filter(|_| round >= at).chain(live);
                let summary = Mode::IdList(keys.map(|key| item_id(&key)).collect());
                let summary = [(Bound::INFINITY, summary)];
                let now = fixture.now;
                fixture.devices.take_response(LINK, &summary, |_| Ok::<_, ()>(()), now).unwrap();
            }
        }
        let Tracker { checker, doubts, .. } = &fixture.devices.trackers[&KEY];
        let position = position_of(&DocumentKey::from_trusted("tracks:live"));
        let is_wanted =
            |check: &Check| (!check.is_full || check.is_surveyed()) && check.may_await(position);
        assert!(
            is_covered
                || doubts.possible_loss_until().is_some()
                || doubts.probable_loss_until().is_some_and(|until| !checker.covers(until))
                || checker.check().is_some_and(is_wanted),
            "update in round {at}, response in round {answered_at}, {backlog} other pushes, \
             connect: {connects}, offer: {is_offered}, request: {is_requested}"
        );
    }
}

#[test]
fn first_updates_in_a_list_are_probed_but_a_backlog_is_not() {
    for is_stored in [true, false] {
        let mut fixture = Fixture::new();
        fixture.devices.attach(LINK, LinkTraits::default(), fixture.sample, fixture.now);
        fixture.round(60);
        let keys: Vec<_> = (0..30).map(|number| format!("tracks:{number}")).collect();
        let summary =
            [(Bound::INFINITY, Mode::IdList(keys.iter().map(|key| item_id(key)).collect()))];
        let load = |index: &mut Index| {
            let stored = keys.iter().filter(|_| is_stored);
            stored.for_each(|key| _ = index.insert(&DocumentKey::from_trusted(key)));
            Ok::<_, ()>(())
        };
        fixture.devices.take_response(LINK, &summary, load, fixture.now).unwrap();
        let window = fixture.round(60).window.unwrap();
        let probed: Vec<_> =
            keys.iter().map(|key| fixture.report(key, true, None).source.needs_probe).collect();
        assert!(probed[..window].iter().all(|is_probed| *is_probed == is_stored), "{probed:?}");
        // The window has grown, because the documents are smaller than was assumed.
        let limit = if is_stored { fixture.round(60).window.unwrap() } else { 0 };
        let count = probed.iter().filter(|is_probed| **is_probed).count();
        assert!(count <= limit && limit < keys.len(), "{probed:?}, window: {limit}");
    }
}

#[test]
fn device_that_was_never_asked_for_a_list_gets_a_spot_check() {
    let mut fixture = Fixture::new();
    fixture.push("reports:1", None);
    let requests = (0..1000).filter(|_| {
        fixture.now.instant += Duration::from_secs(1);
        let sample = &fixture.sample;
        let (_, actions) = fixture.devices.run_round(LINK, &sample.stats, sample, fixture.now);
        matches!(actions[..], [Action::Request(_)])
    });
    assert_eq!(requests.count(), 1);
}

/// A page ends only by its timeout if the device has deleted one of its documents since the comparison.
#[test]
fn request_times_out_unless_its_response_may_be_queued_behind_other_traffic() {
    let seconds_until_next_request = |round_trip_ms, queued_rounds_of_five| {
        let mut fixture = Fixture::new();
        fixture.sample.stats.round_trip = Duration::from_millis(round_trip_ms);
        fixture.devices.attach(LINK, LinkTraits::default(), fixture.sample, fixture.now);
        let mut requests = (0..400).filter(|round| {
            let before = fixture.sample.stats;
            let stats = &mut fixture.sample.stats;
            stats.frames_expected = u64::from(round % 5 < queued_rounds_of_five);
            stats.received_bytes += 1200;
            stats.received_datagrams += 1;
            fixture.now.instant += Duration::from_secs(1);
            let (_, actions) =
                fixture.devices.run_round(LINK, &before, &fixture.sample, fixture.now);
            let is_request = actions.iter().any(|action| matches!(action, Action::Request(_)));
            fixture.sample.stats.reconciliations =
                u64::from(is_request).max(before.reconciliations);
            is_request
        });
        let first = requests.next().expect("a check starts");
        requests.next().expect("the request times out") - first
    };
    // A device with many documents fills the link at each poll, and so is never quiet for the whole timeout.
    for (round_trip_ms, queued, expected) in
        [(300, 0, 8..12), (300, 1, 10..15), (300, 2, 13..20), (300, 4, 40..50), (1, 0, 6..10)]
    {
        let seconds = seconds_until_next_request(round_trip_ms, queued);
        assert!(
            expected.contains(&seconds),
            "{seconds} s at {round_trip_ms} ms, {queued} rounds with a queue"
        );
    }
}

#[test]
fn new_leader_is_not_complete_until_the_devices_of_its_predecessor_could_have_returned() {
    let mut devices = Devices::new(MemoryBudget::of_bytes(1 << 30), Moment::now());
    let mut summary = DeviceSummary::default();
    summary.report.is_checking = true;
    let now = Instant::now();
    devices.restore(KEY, summary, now);
    assert!(devices.summarize(0, now)[0].1.report.is_checking);
    assert!(!devices.summarize(0, now + timing::RECONNECT_TIME)[0].1.report.is_checking);
    assert!(!devices.is_active());
}

#[test]
fn device_that_takes_seconds_to_respond_is_reconnected_once_after_a_failover() {
    const RESPONSE_ROUNDS: u32 = 5;
    let mut fixture = Fixture::new();
    let failover_at = Some(fixture.now.instant);
    let traits = LinkTraits { may_be_forgotten: true, redials_if_empty: false, failover_at };
    let summary = [(Bound::INFINITY, Mode::IdList(Vec::new()))];
    fixture.devices.attach(LINK, traits, fixture.sample, fixture.now);
    let mut responds_at = None;
    let mut reconnects = 0;
    for round in 0..60 {
        let before = fixture.sample.stats;
        fixture.sample.stats.events += u64::from(responds_at == Some(round));
        fixture.now.instant += Duration::from_secs(1);
        let Fixture { devices, sample, now } = &mut fixture;
        for action in devices.run_round(LINK, &before, sample, *now).1 {
            match action {
                Action::Probe => responds_at = Some(round + RESPONSE_ROUNDS),
                Action::Request(_) => {
                    devices.take_response(LINK, &summary, |_| Ok::<_, ()>(()), *now).unwrap()
                }
                Action::TimeOut => {
                    reconnects += 1;
                    responds_at = None;
                    devices.attach(LINK, traits, *sample, *now);
                }
                action => panic!("{action:?}"),
            }
        }
    }
    assert_eq!(reconnects, 1);
}

#[test]
fn inherited_count_ends_with_the_first_check_whatever_the_device_does_meanwhile() {
    for (writes, busy_rounds) in [(0, 0), (1, 15), (3, 15), (30, 15)] {
        let mut fixture = Fixture::new();
        let inherited = DeviceSummary { outstanding: 1, ..DeviceSummary::default() };
        fixture.devices.restore(KEY, inherited, fixture.now.instant);
        fixture.devices.attach(LINK, LinkTraits::default(), fixture.sample, fixture.now);
        for round in 0..60 {
            let is_busy = round < busy_rounds;
            if is_busy {
                (0..writes).for_each(|_| _ = fixture.push("tracks:live", None));
            }
            fixture.round(if is_busy { 1200 } else { 60 });
            let summary = [(Bound::INFINITY, Mode::IdList(Vec::new()))];
            fixture
                .devices
                .take_response(LINK, &summary, |_| Ok::<_, ()>(()), fixture.now)
                .unwrap();
        }
        assert_eq!(fixture.status().0, 0, "{writes} writes in each of {busy_rounds} rounds");
    }
}

#[test]
fn pause_after_a_few_writes_on_a_radio_link_is_not_an_outage() {
    let mut fixture = Fixture::new();
    (0..3).for_each(|number| _ = fixture.push(&format!("tracks:{number}"), None));
    for bytes in [1200, 0, 0, 0, 60] {
        fixture.round(bytes);
        assert_eq!(fixture.status(), (0, false));
    }
}
