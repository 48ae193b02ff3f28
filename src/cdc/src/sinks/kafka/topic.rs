//! The topics that a sink writes to.

use std::fmt;

use super::config::FORMATION;

/// A sink's `topic` setting.
#[derive(Clone, Debug)]
pub(super) struct Template(pub(super) String);

/// One of a sink's topics.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Topic {
    pub(super) name: String,
    /// The formation whose events the topic receives. Empty if it receives those of all formations.
    pub(super) formation: String,
}

impl Template {
    /// Returns the topic for a formation's events.
    pub(super) fn topic(&self, formation: &str) -> Topic {
        self.shared().unwrap_or_else(|| Topic {
            name: self.0.replace(FORMATION, formation),
            formation: formation.to_owned(),
        })
    }

    /// Returns the sink's only topic, or `None` if each formation has its own.
    pub(super) fn shared(&self) -> Option<Topic> {
        (!self.0.contains(FORMATION))
            .then(|| Topic { name: self.0.clone(), formation: String::new() })
    }
}

impl Topic {
    /// Whether the topic receives the events of all formations.
    pub(super) fn is_shared(&self) -> bool {
        self.formation.is_empty()
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.name)
    }
}
