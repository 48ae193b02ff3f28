//! The topics that a sink writes to.

use std::fmt;

use super::config::{COLLECTION, COLLECTION_BYTES_MAX, FORMATION};

/// A sink's `topic` setting.
#[derive(Clone, Debug)]
pub(super) struct Template(pub(super) String);

/// One of a sink's topics.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Topic {
    pub(super) name: String,
    /// What fills the placeholders: `<formation>`, `<formation>/<collection>` or `/<collection>`. Empty if there are
    /// none.
    pub(super) variant: String,
}

impl Template {
    /// Returns the topic for a collection of a formation.
    pub(super) fn topic_for(&self, formation: &str, collection: &str) -> Topic {
        let formation = if self.0.contains(FORMATION) { formation } else { "" };
        if !self.has_collection() {
            return self.topic(formation);
        }
        // A dot would let a device choose a name that is reserved for another organization.
        let legal = |c: char| if c.is_ascii_alphanumeric() || c == '-' { c } else { '_' };
        let collection: String = collection.chars().take(COLLECTION_BYTES_MAX).map(legal).collect();
        self.topic(&format!(
            "{formation}/{}",
            if collection.is_empty() { "_" } else { &collection }
        ))
    }

    /// Returns the topic with this [`Topic::variant`].
    pub(super) fn topic(&self, variant: &str) -> Topic {
        let (formation, collection) = variant.split_once('/').unwrap_or((variant, ""));
        self.shared().unwrap_or_else(|| Topic {
            name: self.0.replace(FORMATION, formation).replace(COLLECTION, collection),
            variant: variant.to_owned(),
        })
    }

    /// Returns the sink's only topic, or `None` if it has several.
    pub(super) fn shared(&self) -> Option<Topic> {
        (!self.0.contains(FORMATION) && !self.has_collection())
            .then(|| Topic { name: self.0.clone(), variant: String::new() })
    }

    /// Whether each collection has a topic of its own.
    pub(super) fn has_collection(&self) -> bool {
        self.0.contains(COLLECTION)
    }

    /// Returns the topic of this name, if one of the formation's collections can have it.
    pub(super) fn recognize(&self, formation: &str, name: &str) -> Option<Topic> {
        let (prefix, _) = self.0.split_once(COLLECTION)?;
        let rest = name.strip_prefix(&prefix.replace(FORMATION, formation))?;
        let collections = (1..=rest.len()).filter_map(|length| rest.get(..length));
        collections
            .map(|collection| self.topic_for(formation, collection))
            .find(|topic| topic.name == name)
    }
}

impl Topic {
    /// Whether the topic receives all of the sink's events.
    pub(super) fn is_shared(&self) -> bool {
        self.variant.is_empty()
    }

    /// Returns the only formation whose events the topic receives, if there is one.
    pub(super) fn formation(&self) -> Option<&str> {
        self.variant.split('/').next().filter(|formation| !formation.is_empty())
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.name)
    }
}
