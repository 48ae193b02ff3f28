//! The workloads. A seed chooses a workload's links, sizes and times.

use std::time::Duration;

use super::device::{Kind, Streams};
use super::network::Path;
use super::script::{Script, Step, Unit};

const SECOND: u64 = 1000;
const MINUTE: u64 = 60 * SECOND;
const ALL_PATHS: [Path; 4] = [Path::LOCAL, Path::MBIT_1, Path::KBIT_64, Path::KBIT_9_6];
const FAST_PATHS: [Path; 3] = [Path::LOCAL, Path::MBIT_1, Path::KBIT_64];
/// A latest-only collection, and one with full histories.
const COLLECTIONS: [&str; 2] = ["tracks", "reports"];
/// The number of documents in [`bulk_writes`] and [`unheld_policy`].
pub(super) const BULK_DOCUMENTS: u64 = 300;

/// A peat-node on one of these paths.
fn peat_node(script: &mut Script, paths: &[Path]) -> Unit {
    let path = script.pick(paths);
    script.add(Kind::PeatNode, Some(path))
}

/// Gives a device 5 to 150 documents of one collection.
fn some_documents(script: &mut Script, unit: Unit) -> Vec<String> {
    let collection = script.pick(&COLLECTIONS);
    let count = script.pick(&[5, 30, 150]);
    script.documents(unit, collection, count)
}

/// A device that writes nothing for seven hours.
pub(super) fn idle(seed: u64) -> Script {
    let mut script = Script::new(seed, 7 * 60);
    let unit = peat_node(&mut script, &ALL_PATHS);
    some_documents(&mut script, unit);
    script
}

/// An idle device, whose documents expire once it no longer holds them.
pub(super) fn unheld_policy(seed: u64) -> Script {
    let mut script = Script::new(seed, 60);
    let unit = peat_node(&mut script, &ALL_PATHS);
    script.documents(unit, "tracks", BULK_DOCUMENTS);
    script.at(0, Step::ExpireUnheld);
    script
}

/// A document is written twice within its cooldown, on a device for which a check isn't cheap.
pub(super) fn rapid_rewrite(seed: u64) -> Script {
    let mut script = Script::new(seed, 2);
    let unit = peat_node(&mut script, &ALL_PATHS);
    let collection = script.pick(&COLLECTIONS);
    let key = script.documents(unit, collection, 30).remove(0);
    let gap = 1 + script.below(98);
    script.burst(0, unit, &[key.clone(), key], gap);
    script
}

/// A position every second, a command every 9 s, and a new report every 20 s.
pub(super) fn steady(seed: u64) -> Script {
    let mut script = Script::new(seed, 10);
    let unit = peat_node(&mut script, &FAST_PATHS);
    let tracks = script.documents(unit, "tracks", 100);
    let commands = script.documents(unit, "commands", 30);
    let reports = Vec::from_iter((0..30).map(|number| format!("reports:new-{number}")));
    script.write_in_turn(unit, &tracks[..1], SECOND, 9 * MINUTE);
    script.write_in_turn(unit, &commands, 9 * SECOND, 9 * MINUTE);
    script.write_in_turn(unit, &reports, 20 * SECOND, 9 * MINUTE);
    script
}

/// Up to 36 positions a second of up to 1 KB, as from the relay of a whole fleet, and a command every 9 s.
pub(super) fn many_tracks(seed: u64) -> Script {
    let mut script = Script::new(seed, 3);
    let unit = peat_node(&mut script, &[Path::LOCAL, Path::MBIT_1]);
    script.members[unit].padding_bytes = script.pick(&[0, 200, 750]);
    let count = script.pick(&[4, 12, 25, 36]);
    for track in script.documents(unit, "tracks", count) {
        script.write_in_turn(unit, &[track], SECOND, 170 * SECOND);
    }
    let commands = script.documents(unit, "commands", 60);
    script.write_in_turn(unit, &commands, 9 * SECOND, 170 * SECOND);
    script
}

/// The same with up to 600 KB of other documents, and a check.
pub(super) fn check_among_tracks(seed: u64) -> Script {
    let mut script = many_tracks(seed);
    let count = script.pick(&[0, 200, 600]);
    script.documents(0, "beacons", count);
    script.at(10 * SECOND, Step::RequestCheck);
    script
}

/// The same for half a minute, in which the device exceeds its limit: with many documents, or by rewriting one.
pub(super) fn burst_among_tracks(seed: u64) -> Script {
    let mut script = many_tracks(seed);
    script.steps.retain(|(time, _)| time.as_secs() < 30);
    let mut keys = script.documents(0, "beacons", 130);
    let at = 10 * SECOND + script.below(10 * SECOND);
    if script.below(2) == 0 {
        script.burst(at, 0, &vec![keys[0].clone(); 1000], 3);
        keys.truncate(4);
    }
    script.burst(at + SECOND, 0, &keys, 1);
    script
}

/// The device exceeds its limit while it sends a list, by rewriting the tracks that it updates anyway.
pub(super) fn burst_during_list(seed: u64) -> Script {
    let mut script = Script::new(seed, 3);
    let unit = peat_node(&mut script, &[Path::LOCAL, Path::MBIT_1]);
    let count = script.pick(&[3, 6, 12]);
    let tracks = script.documents(unit, "tracks", count);
    let beacons = script.documents(unit, "beacons", 15);
    let rewrites = Vec::from_iter(tracks.iter().cycle().take(700).cloned());
    script.burst(100, unit, &rewrites, 1);
    let crowded_out = script.pick(&beacons);
    let at = 400 + script.below(300);
    script.at(at, Step::Write(unit, crowded_out));
    let burst = std::mem::take(&mut script.steps);
    for track in tracks {
        script.write_in_turn(unit, &[track], SECOND, MINUTE);
    }
    // The check that follows the tracks' first updates has ended by then.
    script.at(45 * SECOND, Step::AfterNextList(unit, burst));
    script.at(45 * SECOND, Step::RequestCheck);
    script
}

/// For an hour, a few of a device's many documents are written together, again and again.
pub(super) fn bulk_writes(seed: u64) -> Script {
    let mut script = Script::new(seed, 60);
    let unit = peat_node(&mut script, &FAST_PATHS);
    let keys = script.documents(unit, "tracks", BULK_DOCUMENTS);
    let count = 10 + script.below(20) as usize;
    let interval = 20 * SECOND + script.below(2 * MINUTE);
    let times = (0..58 * MINUTE).step_by(interval as usize);
    for (at, keys) in times.zip(keys.chunks(count).cycle()) {
        script.burst(at, unit, keys, 2);
    }
    script
}

/// A slow leader stalls for 10 to 30 s, while a device adds four changes a second to a history.
pub(super) fn overload(seed: u64) -> Script {
    let mut script = Script::new(seed, 3);
    script.byte_time = Duration::from_micros(script.pick(&[50, 100]));
    let unit = peat_node(&mut script, &[Path::LOCAL, Path::MBIT_1]);
    let report = script.documents(unit, "reports", 1);
    script.write_in_turn(unit, &report, SECOND / 4, 2 * MINUTE);
    let stall = Duration::from_secs(10 + script.below(20));
    script.at(10 * SECOND, Step::Stall(stall));
    if script.below(2) == 0 {
        script.at(7 * SECOND, Step::KillLeader);
    }
    script
}

/// A check of a device that updates another document every few seconds.
pub(super) fn check_while_writing(seed: u64) -> Script {
    let mut script = Script::new(seed, 10);
    let unit = peat_node(&mut script, &FAST_PATHS);
    script.documents(unit, "tracks", 200);
    let commands = script.documents(unit, "commands", 60);
    let interval = script.pick(&[3, 6, 9, 12]) * SECOND;
    script.write_in_turn(unit, &commands, interval, 9 * MINUTE);
    script.at(2 * SECOND, Step::RequestCheck);
    script
}

/// A bulk write causes a check in the background, whose list hides a write of a device that doesn't pause.
pub(super) fn background_check_while_writing(seed: u64) -> Script {
    let mut script = Script::new(seed, 10);
    let unit = peat_node(&mut script, &FAST_PATHS);
    let tracks = script.documents(unit, "tracks", 100);
    let commands = script.documents(unit, "commands", 60);
    script.burst(0, unit, &tracks[..25], 2);
    script.write_in_turn(unit, &commands, 3 * SECOND, MINUTE);
    script.at(0, Step::WriteDuringNextList(unit));
    script
}

/// A check of a device that updates two documents a second, and never pauses for long enough to be listed safely.
pub(super) fn check_without_a_pause(seed: u64) -> Script {
    let mut script = Script::new(seed, 12);
    let unit = peat_node(&mut script, &FAST_PATHS);
    let tracks = script.documents(unit, "tracks", 260);
    script.write_in_turn(unit, &tracks, SECOND / 2, 10 * MINUTE);
    script.at(2 * SECOND, Step::RequestCheck);
    script
}

/// A write in the cooldown that a list starts, and no other.
pub(super) fn write_during_list(seed: u64) -> Script {
    let mut script = Script::new(seed, 10);
    let unit = peat_node(&mut script, &ALL_PATHS);
    some_documents(&mut script, unit);
    script.at(0, Step::WriteDuringNextList(unit));
    script.at(0, Step::RequestCheck);
    script
}

/// Up to five outages, checks, bursts and rapid rewrites, close enough to affect each other.
pub(super) fn coincidences(seed: u64) -> Script {
    let mut script = Script::new(seed, 15);
    let kind = script.pick(&[Kind::PeatNode, Kind::EarlyPeatNode]);
    let path = script.pick(&ALL_PATHS);
    let unit = script.add(kind, Some(path));
    let keys = some_documents(&mut script, unit);
    let mut at = script.below(SECOND);
    for _ in 0..=script.below(5) {
        let key = script.pick(&keys);
        match script.below(6) {
            0 => {
                let duration = SECOND + script.below(MINUTE);
                script.outage(at, unit, duration);
                at += duration;
                script.at(at - SECOND / 2, Step::Write(unit, key));
            }
            1 => script.at(at, Step::RequestCheck),
            2 => {
                let first = script.below(keys.len() as u64) as usize;
                let gap = script.below(8);
                script.burst(at, unit, &keys[first..], gap);
            }
            3 => {
                let count = 1 + script.below(30) as usize;
                let gap = 20 + script.below(500);
                script.burst(at, unit, &vec![key; count], gap);
            }
            _ => {
                let gap = 1 + script.below(98);
                script.burst(at, unit, &[key.clone(), key], gap);
            }
        }
        let pause_max = script.pick(&[300, 3 * SECOND, 15 * SECOND]);
        at += script.below(pause_max);
    }
    script
}

/// Two bursts of updates and new documents, faster than the device pushes.
pub(super) fn bursts(seed: u64) -> Script {
    let mut script = Script::new(seed, 10);
    let unit = peat_node(&mut script, &FAST_PATHS);
    let collection = script.pick(&COLLECTIONS);
    let mut keys = script.documents(unit, collection, 120);
    keys.extend((0..60).map(|number| format!("{collection}:new-{number}")));
    let second_at = 2 * SECOND + script.below(30 * SECOND);
    for at in [0, second_at] {
        let gap = script.below(6);
        script.burst(at, unit, &keys, gap);
    }
    script
}

/// The first contact at 9.6 kbit/s, while the device writes.
pub(super) fn slow_first_contact(seed: u64) -> Script {
    let mut script = Script::new(seed, 30);
    script.is_cold = true;
    let unit = peat_node(&mut script, &[Path::KBIT_9_6]);
    let tracks = script.documents(unit, "tracks", 150);
    let commands = script.documents(unit, "commands", 50);
    script.write_in_turn(unit, &tracks[..1], 5 * SECOND, 10 * MINUTE);
    script.write_in_turn(unit, &commands, 30 * SECOND, 10 * MINUTE);
    script
}

/// The first contact of a stock peat-mesh node at 9.6 kbit/s, whose polls outrun the gateway's replies. That opens
/// its circuit breaker, unless the threshold is raised.
pub(super) fn slow_polls(seed: u64) -> Script {
    let mut script = Script::new(seed, 30);
    script.is_cold = true;
    let unit = script.add(Kind::PeatMesh, Some(Path::KBIT_9_6));
    script.documents(unit, "reports", 510);
    if seed % 2 == 1 {
        script.members[unit].failures_max = u32::MAX;
        script.is_saturated = true;
    } else {
        script.may_open_breaker = true;
    }
    script
}

/// An idle device's circuit breaker opens, and the device then writes.
pub(super) fn open_breaker(seed: u64) -> Script {
    let mut script = Script::new(seed, 40);
    script.may_open_breaker = true;
    let path = script.pick(&ALL_PATHS);
    let unit = script.add(Kind::EarlyPeatNode, Some(path));
    let key = script.documents(unit, "tracks", 150).remove(0);
    let at = script.below(15 * MINUTE);
    script.at(at, Step::OpenBreaker(unit));
    script.at(at + SECOND, Step::Write(unit, key));
    script
}

/// Contacts of 10 to 60 s, between outages that end the connection.
pub(super) fn short_contacts(seed: u64) -> Script {
    let mut script = Script::new(seed, 20);
    let unit = peat_node(&mut script, &[Path::MBIT_1, Path::KBIT_64]);
    let keys = some_documents(&mut script, unit);
    script.write_in_turn(unit, &keys, 7 * SECOND, 10 * MINUTE);
    let mut at = 0;
    while at < 10 * MINUTE {
        let outage = 40 * SECOND + script.below(MINUTE);
        script.outage(at, unit, outage);
        at += outage + 10 * SECOND + script.below(50 * SECOND);
    }
    script
}

/// A link that loses 5 to 20 % of its packets, with outages that the connection survives.
pub(super) fn loss(seed: u64) -> Script {
    let mut script = Script::new(seed, 10);
    let loss_percent = script.pick(&[5, 10, 20]);
    let paths = [Path::MBIT_1, Path::KBIT_64].map(|path| Path { loss_percent, ..path });
    let unit = peat_node(&mut script, &paths);
    let keys = some_documents(&mut script, unit);
    script.write_in_turn(unit, &keys, 2 * SECOND, 5 * MINUTE);
    for minute in 0..4 {
        let at = minute * MINUTE + script.below(30 * SECOND);
        let duration = script.below(20 * SECOND);
        script.outage(at, unit, duration);
    }
    script
}

/// Documents that are deleted soon after a write: silently, and then written again, or with a tombstone.
pub(super) fn deletions(seed: u64) -> Script {
    let mut script = Script::new(seed, 6);
    let kind = script.pick(&[Kind::PeatNode, Kind::PeatMesh, Kind::PeatProtocol]);
    let path = script.pick(&FAST_PATHS);
    let unit = script.add(kind, Some(path));
    let collection = script.pick(&COLLECTIONS);
    for key in &script.documents(unit, collection, 12)[..8] {
        let written_at = script.below(2 * MINUTE);
        let delay_max = script.pick(&[100, 3 * SECOND, 30 * SECOND]);
        let deleted_at = written_at + 1 + script.below(delay_max);
        script.at(written_at, Step::Write(unit, key.clone()));
        script.at(deleted_at, Step::Delete(unit, key.clone()));
        if !kind.sends_tombstones() && script.below(2) == 0 {
            let delay = 1 + script.below(MINUTE);
            script.at(deleted_at + delay, Step::Write(unit, key.clone()));
        }
    }
    script
}

/// One failover, while the device writes.
pub(super) fn failover(seed: u64) -> Script {
    let mut script = Script::new(seed, 10);
    let unit = peat_node(&mut script, &FAST_PATHS);
    let keys = some_documents(&mut script, unit);
    script.write_in_turn(unit, &keys, 3 * SECOND, 3 * MINUTE);
    let at = 30 * SECOND + script.below(MINUTE);
    script.at(at, Step::KillLeader);
    script
}

/// The same at 9.6 kbit/s, where a handshake takes 20 s.
pub(super) fn slow_failover(seed: u64) -> Script {
    let mut script = Script::new(seed, 15);
    let unit = peat_node(&mut script, &[Path::KBIT_9_6]);
    let collection = script.pick(&COLLECTIONS);
    let keys = script.documents(unit, collection, 30);
    script.write_in_turn(unit, &keys, 10 * SECOND, 5 * MINUTE);
    let at = 30 * SECOND + script.below(MINUTE);
    script.at(at, Step::KillLeader);
    script
}

/// A failover, and a check is running when the device's connection to the previous leader times out.
pub(super) fn failover_during_check(seed: u64) -> Script {
    let mut script = failover(seed);
    let (killed_at, _) = script.steps.last().expect("the last step is the failover");
    let at = killed_at.as_millis() as u64 + 25 * SECOND + script.below(12 * SECOND);
    script.at(at, Step::RequestCheck);
    script
}

/// A failover with a persistent stream. In half of the runs, the device begins to write only afterward.
pub(super) fn persistent_stream(seed: u64) -> Script {
    let mut script = failover(seed);
    script.members[0].streams = script.pick(&[Streams::Expiring, Streams::Lasting]);
    if script.below(2) == 0 {
        script.steps.retain(|(time, step)| time.as_secs() > 90 || !matches!(step, Step::Write(..)));
    }
    script
}

/// A stock peat-mesh node, whose writes wait for its polls.
pub(super) fn polls(seed: u64) -> Script {
    rewrites(seed, Kind::PeatMesh)
}

/// A peat-protocol application, which reconnects every minute and echoes what it stores.
pub(super) fn echoes(seed: u64) -> Script {
    rewrites(seed, Kind::PeatProtocol)
}

fn rewrites(seed: u64, kind: Kind) -> Script {
    let mut script = Script::new(seed, 5);
    let path = script.pick(&FAST_PATHS);
    let unit = script.add(kind, Some(path));
    for collection in COLLECTIONS {
        let keys = script.documents(unit, collection, 10);
        script.write_in_turn(unit, &keys, 5 * SECOND, 4 * MINUTE);
    }
    script
}

/// Five devices, two of them behind relays and one at 64 kbit/s, with positions, commands, a burst, an outage of a
/// relay's uplink and a failover.
pub(super) fn mission(seed: u64) -> Script {
    let mut script = Script::new(seed, 10);
    let uplinks = [Some(Path::LOCAL), Some(Path::MBIT_1), Some(Path::KBIT_64), None, None];
    let [post, truck, boat, scout, drone] = uplinks.map(|path| script.add(Kind::PeatNode, path));
    script.join(post, truck);
    script.join(truck, scout);
    script.join(boat, drone);
    for unit in [post, truck, boat, scout, drone] {
        let track = script.documents(unit, "tracks", 1);
        let commands = script.documents(unit, "commands", 8);
        script.write_in_turn(unit, &track, 2 * SECOND, 8 * MINUTE);
        script.write_in_turn(unit, &commands, 30 * SECOND, 8 * MINUTE);
    }
    let reports = Vec::from_iter((0..120).map(|number| format!("reports:new-{number}")));
    let [burst_at, outage_at, failover_at] = [(); 3].map(|()| script.below(7 * MINUTE));
    script.burst(burst_at, truck, &reports, 3);
    script.outage(outage_at, truck, 90 * SECOND);
    script.at(failover_at, Step::KillLeader);
    script
}
