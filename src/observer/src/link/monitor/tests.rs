//! Tests for when the link monitor probes a device, requests a full sync, or closes the link.

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// A simulated link that advances one second at a time.
struct SimulatedLink {
    monitor: LinkMonitor,
    started: Instant,
    activity: LinkActivity,
    documents: u64,
}

impl SimulatedLink {
    fn new(probes_enabled: bool, documents: u64) -> Self {
        let started = Instant::now();
        let activity = LinkActivity {
            last_received: None,
            listed: 0,
            distinct_documents: documents,
            frames: 0,
            has_dropped_replies: false,
            has_outstanding_changes: false,
            is_processing: false,
            replies: 0,
        };
        Self {
            monitor: LinkMonitor::new(started, probes_enabled, true),
            started,
            activity,
            documents,
        }
    }

    /// Returns the actions that fall due in a range of seconds, each with its time. If `replies` is set, the
    /// device responds to every request.
    fn watch(&mut self, seconds: std::ops::Range<u32>, replies: bool) -> Vec<(u32, LinkAction)> {
        let mut seen = Vec::new();
        for second in seconds {
            let now = self.started + SECOND * second;
            let Some(action) = self.monitor.next_action(now, self.activity) else { continue };
            seen.push((second, action));
            if action == LinkAction::FullSync {
                self.activity.has_dropped_replies = false;
            }
            if replies && self.documents > 0 {
                self.activity.last_received = Some(now + SECOND / 2);
                self.activity.listed +=
                    if action == LinkAction::FullSync { self.documents } else { 0 };
            }
        }
        seen
    }
}

#[test]
fn idle_device_is_synced_once_and_probed_with_backoff() {
    let mut link = SimulatedLink::new(true, 500);
    let hour = link.watch(0..3600, true);
    assert_eq!(hour[0], (0, LinkAction::FullSync));
    assert!(hour[1..].iter().all(|(_, action)| *action == LinkAction::DocumentProbe), "{hour:?}");
    assert!(hour.len() < 40, "{} probes in an hour", hour.len());
    assert!(hour.iter().filter(|(second, _)| *second > 1200).count() < 10, "{hour:?}");
}

#[test]
fn full_syncs_of_busy_devices_are_spread_over_one_interval() {
    let due = [0, 128, 255].map(|jitter| {
        let mut link = SimulatedLink::new(true, 1);
        link.monitor = LinkMonitor::new(link.started, true, true).with_jitter(jitter);
        link.watch(0..1, true);
        (1..200).find(|&second| {
            link.monitor.record_changes(1);
            link.activity.last_received = Some(link.started + SECOND * second);
            link.watch(second..second + 1, true) == [(second, LinkAction::FullSync)]
        })
    });
    assert_eq!(due, [121, 106, 91].map(Some));
}

#[test]
fn unresponsive_device_is_redialed_within_seconds() {
    let mut link = SimulatedLink::new(true, 3);
    link.watch(0..30, true);
    let later = link.watch(30..60, false);
    let (second, _) = later.iter().find(|(_, action)| *action == LinkAction::Unresponsive).unwrap();
    assert!(*second < 50, "{later:?}");
}

fn after_failover() -> SimulatedLink {
    let mut link = SimulatedLink::new(true, 3);
    link.monitor = LinkMonitor::new(link.started, true, true).with_failover(Some(link.started));
    link
}

#[test]
fn connection_dropped_after_a_failover_is_closed_within_three_seconds() {
    for dropped in 25..36 {
        let mut link = after_failover();
        link.monitor.record_changes(1);
        link.watch(0..dropped, true);
        let expected =
            [(dropped, LinkAction::LivenessProbe), (dropped + 2, LinkAction::Unresponsive)];
        assert_eq!(link.watch(dropped..dropped + 3, false), expected);
    }
}

#[test]
fn slow_device_keeps_its_link_after_a_failover_and_probing_stops() {
    let mut link = after_failover();
    link.watch(0..10, true);
    assert_eq!(link.watch(10..11, false), [(10, LinkAction::LivenessProbe)]);
    link.activity.is_processing = true;
    assert_eq!(link.watch(11..20, false), []);
    link.activity.is_processing = false;
    link.activity.last_received = Some(link.started + SECOND * 20);
    let later = link.watch(20..100, true);
    assert!(
        later
            .iter()
            .all(|(second, action)| (*action == LinkAction::LivenessProbe) == (*second < 40))
    );
}

#[test]
fn device_without_a_document_to_probe_must_respond_to_a_full_sync() {
    let mut link = SimulatedLink::new(true, 3);
    link.watch(0..1, true);
    assert_eq!(link.watch(1..7, false), [(6, LinkAction::DocumentProbe)]);
    link.monitor.fall_back_to_full_sync();
    assert_eq!(link.watch(7..8, false), [(7, LinkAction::FullSync)]);
    assert_eq!(link.watch(8..15, false), [(14, LinkAction::Unresponsive)]);
}

#[test]
fn device_is_not_probed_while_it_prepares_a_large_list() {
    let mut link = SimulatedLink::new(true, 100_000);
    link.watch(0..1, false);
    link.activity.last_received = Some(link.started + SECOND);
    assert_eq!(link.watch(1..120, false), []);
    assert_eq!(link.watch(120..122, true), [(120, LinkAction::DocumentProbe)]);
}

#[test]
fn probe_queued_after_replies_does_not_time_out_while_they_drain() {
    let mut link = SimulatedLink::new(true, 3);
    link.watch(0..1, true);
    assert_eq!(link.watch(1..7, false), [(6, LinkAction::DocumentProbe)]);
    for second in 7..60 {
        link.activity.replies += 1;
        assert_eq!(link.watch(second..second + 1, false), []);
    }
    assert_eq!(link.watch(60..67, false), [(66, LinkAction::Unresponsive)]);
}

#[test]
fn device_that_prepares_its_first_list_keeps_its_link() {
    let mut link = SimulatedLink::new(true, 0);
    link.activity.is_processing = true;
    assert_eq!(link.watch(0..120, false), [(0, LinkAction::FullSync)]);
    assert_eq!(link.watch(120..121, false), [(120, LinkAction::Silent)]);
}

#[test]
fn new_changes_trigger_one_full_sync_for_suppressed_writes() {
    let mut link = SimulatedLink::new(false, 1000);
    link.watch(0..1, true);
    link.monitor.record_changes(1);
    link.activity.last_received = Some(link.started + SECOND * 100);
    assert_eq!(link.watch(1..3000, true), [(104, LinkAction::FullSync)]);
    // A burst of this size suggests that the device hit its rate limit and dropped the rest.
    link.activity.frames += BURST;
    assert_eq!(link.watch(3000..3100, true), [(3000, LinkAction::FullSync)]);
}

#[test]
fn batched_changes_do_not_delay_the_full_sync() {
    let mut link = SimulatedLink::new(false, 500);
    link.watch(0..1, true);
    link.activity.listed += 10_000;
    link.monitor.record_changes(10_000);
    assert_eq!(link.watch(1..600, true), [(31, LinkAction::FullSync)]);
}

#[test]
fn link_that_never_receives_anything_is_reconnected_once() {
    let mut link = SimulatedLink::new(true, 0);
    assert_eq!(link.watch(0..37, true), [(0, LinkAction::FullSync), (36, LinkAction::Silent)]);
    let mut renewed = SimulatedLink::new(true, 0);
    renewed.monitor.reconnects_if_silent = false;
    assert_eq!(renewed.watch(0..3000, true), [(0, LinkAction::FullSync)]);
}

#[test]
fn reminders_for_announced_changes_back_off() {
    let mut link = SimulatedLink::new(false, 5);
    link.watch(0..1, true);
    link.activity.has_outstanding_changes = true;
    let reminded_at = [6, 17, 38].map(|second| (second, LinkAction::Remind));
    assert_eq!(link.watch(1..60, false), reminded_at);
}

#[test]
fn partial_response_resets_the_reminder_backoff() {
    let mut link = SimulatedLink::new(false, 5);
    link.watch(0..1, true);
    link.activity.has_outstanding_changes = true;
    assert_eq!(link.watch(1..18, false), [(6, LinkAction::Remind), (17, LinkAction::Remind)]);
    link.monitor.record_changes(1);
    assert_eq!(link.watch(18..25, false), [(23, LinkAction::Remind)]);
}

#[test]
fn dropped_replies_trigger_a_full_sync() {
    let mut link = SimulatedLink::new(false, 5);
    link.watch(0..1, true);
    link.activity.has_dropped_replies = true;
    assert_eq!(link.watch(1..40, true), [(31, LinkAction::FullSync)]);
}

#[test]
fn device_that_responds_to_a_probe_but_sends_no_list_has_stopped_pushing() {
    for (had_listed, responds) in [(true, true), (false, true), (false, false)] {
        let mut link = SimulatedLink::new(true, 3);
        let check = |link: &mut SimulatedLink, second: u32| {
            link.monitor.check_pushes(link.started + SECOND * second, link.activity)
        };
        if had_listed {
            link.watch(0..40, true);
            assert_eq!(check(&mut link, 40), Some(PushCheck::Working));
            link.activity.has_dropped_replies = true;
        }
        assert_eq!(link.watch(40..41, false), [(40, LinkAction::FullSync)]);
        link.activity.is_processing = true;
        assert_eq!(check(&mut link, 50), None, "the list is still being prepared");
        link.activity.is_processing = false;
        assert_eq!(check(&mut link, 51), Some(PushCheck::Probe));
        link.monitor.record_push_probe(link.started + SECOND * 51, link.activity);
        link.activity.frames += u64::from(responds);
        assert_eq!(check(&mut link, 58), responds.then_some(PushCheck::Stopped));
        link.activity.frames += 1;
        assert_eq!(check(&mut link, 59), None);
        link.activity.listed += 3;
        assert_eq!(check(&mut link, 60), Some(PushCheck::Working));
    }
}

#[test]
fn link_stays_open_until_the_probe_of_a_push_check_times_out() {
    let mut link = SimulatedLink::new(true, 3);
    link.watch(0..40, true);
    link.activity.has_dropped_replies = true;
    assert_eq!(link.watch(40..47, false), [(40, LinkAction::FullSync)]);
    let check = link.monitor.check_pushes(link.started + SECOND * 47, link.activity);
    assert_eq!(check, Some(PushCheck::Probe));
    assert_eq!(link.watch(47..55, false), [(54, LinkAction::Unresponsive)]);
}

#[test]
fn previously_empty_device_gets_another_full_sync_before_a_push_check() {
    let mut link = SimulatedLink::new(true, 0);
    link.watch(0..1, false);
    (link.activity.frames, link.activity.last_received) = (1, Some(link.started + SECOND * 2));
    assert_eq!(link.monitor.check_pushes(link.started + SECOND * 7, link.activity), None);
    assert_eq!(link.watch(7..32, false), [(31, LinkAction::FullSync)]);
    let later = link.started + SECOND * 38;
    assert_eq!(link.monitor.check_pushes(later, link.activity), Some(PushCheck::Probe));
}

#[test]
fn writes_displaced_by_a_burst_of_replies_are_requested_soon() {
    let mut link = SimulatedLink::new(false, 20_000);
    link.watch(0..1, true);
    link.activity.replies += 40_000;
    link.activity.last_received = Some(link.started + SECOND * 10);
    assert_eq!(link.watch(10..20, true), [(14, LinkAction::FullSync)], "right after the backlog");
    link.activity.replies += BURST;
    assert_eq!(link.watch(20..1000, true), [(135, LinkAction::FullSync)]);
}
