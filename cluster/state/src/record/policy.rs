//! How a formation's documents end and are ordered, per collection. Since version 9. (ADR 0062)

use minicbor::{Decode, Encode};

use crate::ids::DocumentKey;

/// Maximum number of policies per formation.
pub const POLICIES_MAX: usize = 128;
/// Maximum size of a pattern or a field's path, in bytes.
pub const POLICY_TEXT_BYTES_MAX: usize = 256;
/// Maximum number of version fields per policy.
pub const VERSION_FIELDS_MAX: usize = 8;
/// Minimum of a policy's durations, in ms.
pub const POLICY_DURATION_MS_MIN: u64 = 1000;
/// How long a disconnected device counts as holding its documents, unless a policy says otherwise.
pub const ABSENCE_MS_DEFAULT: u64 = 24 * 3_600_000;

/// The policy of the collections that match a pattern.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct CollectionPolicy {
    /// A collection's name, in which `*` matches any text.
    #[n(0)]
    pub collection: String,
    /// A document expires after this long without an event.
    #[n(1)]
    pub expire_after_ms: Option<u64>,
    /// Whether a document expires when no device holds it any more.
    #[n(2)]
    pub expire_unheld: bool,
    /// Whether `_deleted: true` deletes a document.
    #[n(3)]
    pub soft_delete: bool,
    /// Whether the documents are neither stored nor delivered.
    #[n(4)]
    pub ignore: bool,
    /// Dotted paths. The first that both of two versions have orders them.
    #[n(5)]
    pub version_fields: Vec<String>,
    /// Replaces [`ABSENCE_MS_DEFAULT`].
    #[n(6)]
    pub absence_ms: Option<u64>,
    /// A superseded version is kept for this long.
    #[n(7)]
    pub keep_versions_ms: Option<u64>,
    /// The dotted path of the latitude. Since version 10.
    #[n(8)]
    pub latitude_field: Option<String>,
    /// The dotted path of the longitude, which is set together with that of the latitude.
    #[n(9)]
    pub longitude_field: Option<String>,
    /// The dotted path of the time at which the device wrote a version. Since version 12.
    #[n(10)]
    pub time_field: Option<String>,
}

impl CollectionPolicy {
    /// Whether the pattern matches a collection. Takes time linear in the product of both lengths at worst.
    pub fn matches(&self, collection: &str) -> bool {
        let mut parts = self.collection.split('*');
        let Some(mut rest) = parts.next().and_then(|first| collection.strip_prefix(first)) else {
            return false;
        };
        let Some(last) = parts.next_back() else { return rest.is_empty() };
        for part in parts {
            let Some((_, after)) = rest.split_once(part) else { return false };
            rest = after;
        }
        rest.ends_with(last)
    }

    /// Whether documents are deleted after some time, for which the gateway's downtime doesn't count.
    pub(crate) fn counts_time(&self) -> bool {
        self.expire_after_ms.is_some() || self.expire_unheld
    }

    /// Whether the gateway deletes documents that devices still hold.
    pub fn removes_documents(&self) -> bool {
        let Self {
            expire_after_ms,
            expire_unheld,
            soft_delete,
            ignore,
            collection: _,
            version_fields: _,
            absence_ms: _,
            keep_versions_ms: _,
            latitude_field: _,
            longitude_field: _,
            time_field: _,
        } = self;
        expire_after_ms.is_some() || *expire_unheld || *soft_delete || *ignore
    }

    /// Returns the first problem with the policy, as the name of the field and what it must be.
    pub fn problem(&self) -> Option<(&'static str, String)> {
        let is_text = |text: &str| {
            (1..=POLICY_TEXT_BYTES_MAX).contains(&text.len())
                && !text.chars().any(|c| c.is_ascii_control())
        };
        let is_short =
            |duration: Option<u64>| duration.is_some_and(|ms| ms < POLICY_DURATION_MS_MIN);
        let is_path = |path: &String| is_text(path) && !path.split('.').any(str::is_empty);
        let too_short = || format!("must be at least {POLICY_DURATION_MS_MIN} ms");
        Some(if !is_text(&self.collection) || self.collection.contains(':') {
            let rule = format!(
                "must have 1 to {POLICY_TEXT_BYTES_MAX} bytes and no `:`; `*` matches any text"
            );
            ("collection", rule)
        } else if is_short(self.expire_after_ms) {
            ("expire_after_ms", too_short())
        } else if is_short(self.absence_ms) {
            ("absence_ms", too_short())
        } else if is_short(self.keep_versions_ms) {
            ("keep_versions_ms", too_short())
        } else if self.version_fields.len() > VERSION_FIELDS_MAX
            || !self.version_fields.iter().all(is_path)
        {
            let rule = format!(
                "must have at most {VERSION_FIELDS_MAX} dotted paths, such as `meta.updated_at`"
            );
            ("version_fields", rule)
        } else if !self.time_field.iter().all(is_path) {
            ("time_field", "must be a dotted path, such as `gps.time`".to_owned())
        } else {
            let field = match (&self.latitude_field, &self.longitude_field) {
                (None, None) => None,
                (latitude, _) if !latitude.as_ref().is_some_and(is_path) => Some("latitude_field"),
                (_, longitude) => {
                    (!longitude.as_ref().is_some_and(is_path)).then_some("longitude_field")
                }
            }?;
            let rule = "must be a dotted path, such as `gps.lat`; name both coordinates or neither";
            (field, rule.to_owned())
        })
    }
}

// This text is stored in audit entries and approvals, so changing it requires a new cluster version.
impl std::fmt::Display for CollectionPolicy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let settings = [
            self.ignore.then(|| "ignore".to_owned()),
            self.expire_after_ms.map(|ms| format!("expire_after_ms={ms}")),
            self.expire_unheld.then(|| "expire_unheld".to_owned()),
            self.soft_delete.then(|| "soft_delete".to_owned()),
            (!self.version_fields.is_empty())
                .then(|| format!("version_fields={}", self.version_fields.join("|"))),
            self.absence_ms.map(|ms| format!("absence_ms={ms}")),
            self.keep_versions_ms.map(|ms| format!("keep_versions_ms={ms}")),
            self.latitude_field.as_ref().map(|path| format!("latitude_field={path}")),
            self.longitude_field.as_ref().map(|path| format!("longitude_field={path}")),
            self.time_field.as_ref().map(|path| format!("time_field={path}")),
        ];
        let settings: Vec<String> = settings.into_iter().flatten().collect();
        write!(f, "{}({})", self.collection, settings.join(" "))
    }
}

/// A formation's policies. The first that matches a collection applies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct CollectionPolicies {
    /// At most [`POLICIES_MAX`].
    #[n(0)]
    pub policies: Vec<CollectionPolicy>,
    /// Log index of the command that wrote them; 0 before the first.
    #[n(1)]
    pub revision: u64,
    /// Unix time in ms of that command.
    #[n(2)]
    pub changed_at: u64,
    /// `Some(true)` if the version fields of [`super::PEAT_PRESET`], Peat's time fields and `_deleted` apply beneath the
    /// policies. Nobody has vouched for them, so they never destroy or hide a version. Since version 12.
    #[n(3)]
    pub peat_defaults: Option<bool>,
}

impl CollectionPolicies {
    /// Returns the policy that applies to a document.
    pub fn of(&self, document: &DocumentKey) -> Option<&CollectionPolicy> {
        self.policies.iter().find(|policy| policy.matches(document.collection()))
    }

    /// Whether Peat's defaults apply beneath the policies.
    pub fn has_peat_defaults(&self) -> bool {
        self.peat_defaults == Some(true)
    }
}

/// Whether replacing the policies `from` with `to` may remove documents or versions that would otherwise stay.
pub fn may_remove_more(from: &[CollectionPolicy], to: &[CollectionPolicy]) -> bool {
    may_remove_documents(from, to) || may_remove_versions(from, to)
}

/// Versions stay if their pattern keeps them for as long, and no new pattern that precedes it keeps them for less.
fn may_remove_versions(from: &[CollectionPolicy], to: &[CollectionPolicy]) -> bool {
    from.iter().enumerate().any(|(at, old)| {
        let is_shorter = |new: &CollectionPolicy| new.keep_versions_ms < old.keep_versions_ms;
        let Some(same) = to.iter().position(|new| new.collection == old.collection) else {
            return old.keep_versions_ms.is_some();
        };
        let may_capture = |new: &CollectionPolicy| {
            let preceded = from.iter().take(at).any(|one| one.collection == new.collection);
            let are_patterns = old.collection.contains('*') && new.collection.contains('*');
            !preceded
                && (are_patterns || old.matches(&new.collection) || new.matches(&old.collection))
        };
        to.iter().take(same + 1).any(|new| is_shorter(new) && may_capture(new))
    })
}

/// That depends on every policy up to the last one that removes any, because an earlier policy exempts its collections
/// from the later ones.
fn may_remove_documents(from: &[CollectionPolicy], to: &[CollectionPolicy]) -> bool {
    let Some(last) = to.iter().rposition(CollectionPolicy::removes_documents) else { return false };
    let is_covered = |(at, new): (usize, &CollectionPolicy)| {
        from.get(at).is_some_and(|old| {
            let is_later = |new: u64| old.expire_after_ms.is_some_and(|old| old <= new);
            let absence =
                |policy: &CollectionPolicy| policy.absence_ms.unwrap_or(ABSENCE_MS_DEFAULT);
            old.collection == new.collection
                && (old.ignore || !new.ignore)
                && (old.soft_delete || !new.soft_delete)
                && new.expire_after_ms.is_none_or(is_later)
                && (!new.expire_unheld || (old.expire_unheld && absence(old) <= absence(new)))
        })
    };
    !to.iter().enumerate().take(last + 1).all(is_covered)
}

/// Which encoded content a sink receives as JSON. Since version 9.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Decoding {
    /// Attachment records, and the payloads of peat-node's NATS bridge.
    #[n(0)]
    pub records: bool,
    /// `ENC:v1:` values, with the application key of their formation.
    #[n(1)]
    pub decrypt: bool,
}

impl Decoding {
    /// Creates the setting.
    pub const fn new(records: bool, decrypt: bool) -> Self {
        Self { records, decrypt }
    }

    /// Whether anything is decoded.
    pub const fn is_on(self) -> bool {
        self.records || self.decrypt
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whatever the old and the new policies are, no collection loses versions without [`may_remove_more`] saying so.
    #[test]
    fn every_shorter_time_for_versions_counts_as_a_removal() {
        let rules = ["a", "ab", "a*", "*b", "*"].into_iter().flat_map(|collection| {
            [None, Some(1000), Some(2000)].map(|keep_versions_ms| CollectionPolicy {
                collection: collection.into(),
                keep_versions_ms,
                ..CollectionPolicy::default()
            })
        });
        let rules: Vec<_> = rules.collect();
        let lists: Vec<_> = rules
            .iter()
            .flat_map(|one| rules.iter().map(|two| [one.clone(), two.clone()]))
            .collect();
        let kept = |list: &[CollectionPolicy], name| {
            list.iter().find(|one| one.matches(name))?.keep_versions_ms
        };
        for from in &lists {
            assert!(
                !may_remove_more(from, from) || from[0].collection == from[1].collection,
                "{from:?}"
            );
            for to in &lists {
                let loses = ["a", "ab", "ac", "b", "c"]
                    .into_iter()
                    .any(|name| kept(to, name) < kept(from, name));
                assert!(!loses || may_remove_more(from, to), "{from:?} to {to:?}");
            }
        }
    }
}
