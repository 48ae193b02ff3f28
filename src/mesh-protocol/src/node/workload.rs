//! A synthetic workload for a simulated device: moving units, sensors, messages, and short-lived contacts.
//!
//! | collection | mode | what happens |
//! |---|---|---|
//! | `platforms` | latest only | units move |
//! | `sensors` | full history | readings change |
//! | `messages` | full history | messages are created; some are soft-deleted |
//! | `tracks` | latest only | contacts appear, move, and are deleted with a tombstone |

use std::collections::VecDeque;
use std::time::Duration;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};
use serde_json::{Map, Value, json};
use tokio::time::{MissedTickBehavior, interval};

use super::Change;
use super::document::DocumentError;

/// Maximum number of writes per second. A higher rate is clamped.
pub const WRITES_PER_SECOND_MAX: u32 = 10_000;
/// Maximum number of undeleted messages. At the limit, the oldest is deleted.
const MESSAGES_MAX: usize = 32;
/// Maximum number of tracks. At the limit, the oldest is deleted. Kept small, because new tracks become rarer
/// as the count grows.
const TRACKS_MAX: usize = 8;

/// A device's synthetic writes. Deterministic for a given seed, device and number of units.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Workload {
    /// Determines everything except timing.
    pub seed: u64,
    /// The number of changes that the device writes per second.
    pub writes_per_second: u32,
    /// The number of units, and of sensors.
    pub units: u32,
    /// Included in every document ID, to distinguish the documents of different devices.
    pub prefix: String,
}

impl Workload {
    /// Returns an infinite iterator of changes.
    #[must_use]
    pub fn changes(&self) -> Changes {
        Changes {
            random: SplitMix64::seed_from_u64(self.seed),
            units: u64::from(self.units.max(1)),
            prefix: self.prefix.clone(),
            next_number: 0,
            messages: VecDeque::new(),
            tracks: VecDeque::new(),
        }
    }

    /// Writes the workload's changes at its rate; dropping the future stops the writing.
    pub(super) async fn run(self, write: impl Fn(&Change) -> Result<(), DocumentError>) {
        let rate = self.writes_per_second.clamp(1, WRITES_PER_SECOND_MAX);
        let mut ticks = interval(Duration::from_secs(1) / rate);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
        for change in self.changes() {
            ticks.tick().await;
            if let Err(error) = write(&change) {
                // A peer may have deleted the document that this device was about to change.
                tracing::debug!(%error, "failed to write change");
            }
        }
    }
}

/// The changes of a [`Workload`].
#[derive(Clone, Debug)]
pub struct Changes {
    random: SplitMix64,
    units: u64,
    prefix: String,
    next_number: u64,
    messages: VecDeque<String>,
    tracks: VecDeque<String>,
}

impl Iterator for Changes {
    type Item = Change;

    fn next(&mut self) -> Option<Change> {
        self.next_number += 1;
        Some(match below(&mut self.random, 100) {
            0..50 => self.moved_unit(),
            50..75 => self.reading(),
            75..90 => self.message(),
            _ => self.track(),
        })
    }
}

impl Changes {
    fn moved_unit(&mut self) -> Change {
        let unit = below(&mut self.random, self.units);
        let key = format!("platforms:{}-unit-{unit}", self.prefix);
        let fields = json!({
            "name": format!("unit {unit}"),
            "position": self.position(),
            "heading": below(&mut self.random, 360),
            "fuel_percent": below(&mut self.random, 101),
            "sequence": self.next_number,
        });
        put(key, fields)
    }

    fn reading(&mut self) -> Change {
        let sensor = below(&mut self.random, self.units);
        let key = format!("sensors:{}-sensor-{sensor}", self.prefix);
        let fields = json!({
            "kind": "temperature",
            "celsius": self.thousandths(-20_000, 60_000),
            "healthy": below(&mut self.random, 20) != 0,
            "sequence": self.next_number,
        });
        put(key, fields)
    }

    fn message(&mut self) -> Change {
        if self.messages.len() >= MESSAGES_MAX
            && let Some(key) = self.messages.pop_front()
        {
            return Change::SoftDelete { key, reason: "read".to_owned() };
        }
        let key = format!("messages:{}-{}", self.prefix, self.next_number);
        self.messages.push_back(key.clone());
        let fields = json!({
            "from": format!("unit {}", below(&mut self.random, self.units)),
            "text": format!("message {}: grid {:04}", self.next_number, below(&mut self.random, 10_000)),
            "tags": ["traffic", format!("priority-{}", below(&mut self.random, 3))],
        });
        put(key, fields)
    }

    fn track(&mut self) -> Change {
        if self.tracks.len() >= TRACKS_MAX
            && let Some(key) = self.tracks.pop_front()
        {
            return Change::Delete { key, reason: Some("lost".to_owned()) };
        }
        let known = u64::try_from(self.tracks.len()).unwrap_or(0);
        let index = usize::try_from(below(&mut self.random, known + 1)).unwrap_or(0);
        let key = match self.tracks.get(index) {
            Some(key) => key.clone(),
            None => {
                let key = format!("tracks:{}-{}", self.prefix, self.next_number);
                self.tracks.push_back(key.clone());
                key
            }
        };
        let fields = json!({
            "position": self.position(),
            "speed_mps": self.thousandths(0, 30_000),
            "sequence": self.next_number,
        });
        put(key, fields)
    }

    fn position(&mut self) -> Value {
        json!({
            "latitude": self.thousandths(48_000, 1_000),
            "longitude": self.thousandths(11_000, 1_000),
        })
    }

    /// Returns a number between `from` and `from + width` thousandths.
    fn thousandths(&mut self, from: i32, width: u64) -> f64 {
        let offset = i32::try_from(below(&mut self.random, width)).unwrap_or(i32::MAX);
        f64::from(from.saturating_add(offset)) / 1000.0
    }
}

fn put(key: String, fields: Value) -> Change {
    let fields = match fields {
        Value::Object(fields) => fields,
        _ => Map::new(),
    };
    Change::Put { key, fields }
}

/// Returns a number below `bound`. Changing the generator or this reduction changes the workload of every seed.
fn below(random: &mut SplitMix64, bound: u64) -> u64 {
    random.next_u64() % bound.max(1)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    fn workload(seed: u64) -> Workload {
        Workload { seed, writes_per_second: 1, units: 3, prefix: "a".to_owned() }
    }

    #[test]
    fn changes_are_determined_by_the_seed() {
        let take = |seed| workload(seed).changes().take(500).collect::<Vec<_>>();
        assert_eq!(take(1), take(1));
        assert_ne!(take(1), take(2));
    }

    #[test]
    fn every_kind_of_change_occurs_and_deleted_tracks_stay_deleted() {
        let mut deleted = HashSet::new();
        let mut seen = HashSet::new();
        for change in workload(7).changes().take(5000) {
            let (kind, key) = match change {
                Change::Put { key, .. } => ("put", key),
                Change::SoftDelete { key, .. } => ("soft", key),
                Change::Delete { key, .. } => ("delete", key),
                other => panic!("a workload doesn't generate {other:?}"),
            };
            assert!(!deleted.contains(&key), "{kind} {key} after its deletion");
            let collection = key.split(':').next().unwrap_or_default().to_owned();
            seen.insert((kind, collection));
            if kind != "put" {
                deleted.insert(key);
            }
        }
        let expected = [
            ("put", "platforms"),
            ("put", "sensors"),
            ("put", "messages"),
            ("put", "tracks"),
            ("soft", "messages"),
            ("delete", "tracks"),
        ];
        assert_eq!(seen, expected.map(|(kind, name)| (kind, name.to_owned())).into());
    }
}
