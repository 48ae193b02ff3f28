//! Faults in the nodes' environment: clocks, sinks and their destinations.

use std::time::Duration;

use super::{Attempt, NotInstalled, World, installed, repeated};
use crate::harness::webhook::{Behavior, Receiver};
use crate::random::Random;

/// Interval between jumps of a strobing clock.
const STROBE_INTERVAL: Duration = Duration::from_millis(50);
/// The range of a backup's age when it is restored, in milliseconds.
const BACKUP_AGE_MS: (u64, u64) = (1_000, 3_000);

pub(super) fn clock(world: &World, random: &mut Random) -> Attempt {
    let host = world.one(random)?;
    let name = world.names(&[host]);
    let text = match random.below(5) {
        0 => "+3600".to_owned(),
        1 => "-3600".to_owned(),
        2 => format!("{}400d", random.one(&["+", "-"])),
        3 => format!("+0 x{}", random.one(&["0.5", "2"])),
        _ => "flickers".to_owned(),
    };
    let set = |text: &str| {
        let set = world.cluster.node(host).set_clock(text);
        set.map_err(|error| NotInstalled::Skipped(format!("{error:#}")))
    };
    // libfaketime keeps a rate until it is given another.
    let back = move |world: &World| world.cluster.node(host).set_clock("+0 x1");
    if text != "flickers" {
        set(&text)?;
        return installed(format!("{name}: {text}"), back);
    }
    set("+1")?;
    let mut ahead = true;
    let detail = format!(
        "{name}: alternates between +2 s and the correct time every {} ms",
        STROBE_INTERVAL.as_millis()
    );
    repeated(
        detail,
        STROBE_INTERVAL,
        move |world| {
            ahead = !ahead;
            world.cluster.node(host).set_clock(if ahead { "+2" } else { "+0" })
        },
        back,
    )
}

pub(super) fn sink(world: &World, random: &mut Random) -> Attempt {
    let manner = Receiver::random_misbehavior(random);
    world.receiver.set_behavior(manner);
    let detail = match manner {
        Behavior::Well => "is healthy".to_owned(),
        Behavior::Out => "closes every connection".to_owned(),
        Behavior::Slow(ms) => format!("delays responses by {ms} ms"),
        Behavior::Refuses(status) => format!("returns {status} for every second request"),
        Behavior::Resets => "stores every third event, then disconnects mid-response".to_owned(),
        Behavior::ForgetsToAnswer => "stores every third event without acknowledging it".to_owned(),
        Behavior::AnswersTwice => "acknowledges every third event twice".to_owned(),
    };
    installed(format!("webhook {detail}"), |world| {
        world.receiver.set_behavior(Behavior::Well);
        Ok(())
    })
}

/// Rolls back a destination. The faults of a lane have consecutive numbers, so the destinations take turns, and
/// each alternates between its methods. The gateway's repair is the only way to undo this fault.
pub(super) fn rollback(world: &World, number: usize, random: &mut Random) -> Attempt {
    let count = world.destinations.len();
    let Some(turn) = number.checked_div(count) else {
        let reason = "the run has no destinations; build with `--features full`";
        return Err(NotInstalled::Skipped(reason.to_owned()));
    };
    let destination = &world.destinations[number % count];
    let methods = destination.methods();
    let method = methods[turn % methods.len()];
    let age = Duration::from_millis(random.between(BACKUP_AGE_MS.0, BACKUP_AGE_MS.1));
    destination.roll_back(method, age, &world.recorder)?;
    installed(format!("{}: {method}", destination.product.name()), |_| Ok(()))
}
