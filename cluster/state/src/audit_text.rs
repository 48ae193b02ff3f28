//! The structured text in an audit entry's target and principal.
//!
//! Entries are hashed and never change, so these are stored formats: each type both writes and reads one, and a
//! change to either direction requires a new cluster version.

use std::fmt::{self, Display, Formatter};

/// A target: a path such as `sink/acme/archive`, optionally followed by `: ` and a note.
///
/// The separator isn't escaped. If a path contains it, as a document's key may, the rest is read as the note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuditTarget<'t> {
    /// The resource's kind and IDs, separated by slashes.
    pub path: &'t str,
    /// Free text about the resource or the request.
    pub note: Option<&'t str>,
}

impl<'t> AuditTarget<'t> {
    const SEPARATOR: &'static str = ": ";
    /// Separates an API token's name from its role, in the note.
    const ROLE_SEPARATOR: &'static str = " as ";

    /// Returns the stored text of a path with a note.
    pub fn with_note(path: &str, note: impl Display) -> String {
        AuditTarget { path, note: Some(&note.to_string()) }.to_string()
    }

    /// Reads stored text.
    pub fn parse(text: &'t str) -> Self {
        match text.split_once(Self::SEPARATOR) {
            Some((path, note)) => Self { path, note: Some(note) },
            None => Self { path: text, note: None },
        }
    }

    /// Returns the formation in a path such as `formation/acme/alpha` or `certificate/acme/alpha/drone-7`.
    pub fn formation(self) -> Option<&'t str> {
        let mut parts = self.path.split('/');
        let kind = parts.next()?;
        let app = parts.nth(1)?;
        // A sink ID appears in the same position and may look like a formation ID.
        (kind == "formation" || (kind != "sink" && parts.next().is_some())).then_some(app)
    }

    /// Returns the note for the creation of an API token.
    pub(crate) fn api_token_note(name: &str, role: impl Display) -> String {
        format!("{name}{}{role}", Self::ROLE_SEPARATOR)
    }

    /// Returns the name in the note, if the target is an API token.
    pub fn api_token_name(self) -> Option<&'t str> {
        let note = self.note.filter(|_| self.path.starts_with("api-token/"))?;
        Some(note.rsplit_once(Self::ROLE_SEPARATOR).map_or(note, |(name, _role)| name))
    }

    /// Returns whether the note, or a further note that was appended to it, starts with `text`.
    pub(crate) fn has_note_starting_with(self, text: &str) -> bool {
        let appended = format!("{}{text}", Self::SEPARATOR);
        self.note.is_some_and(|note| note.starts_with(text) || note.contains(&appended))
    }
}

impl Display for AuditTarget<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.note {
            Some(note) => write!(f, "{}{}{note}", self.path, Self::SEPARATOR),
            None => f.write_str(self.path),
        }
    }
}

/// The target of a rejected device request in the cluster's chain, such as `peat/enroll/1 acme/alpha`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeviceTarget<'t> {
    /// The protocol or route that the device used.
    pub operation: &'t str,
    /// The organization's ID.
    pub org: &'t str,
    /// The formation's ID.
    pub app: &'t str,
}

impl<'t> DeviceTarget<'t> {
    /// Reads stored text. Returns `None` if it names no formation.
    pub fn parse(text: &'t str) -> Option<Self> {
        let (operation, formation) = text.rsplit_once(' ')?;
        let (org, app) = formation.split_once('/')?;
        (!org.is_empty()).then_some(Self { operation, org, app })
    }
}

impl Display for DeviceTarget<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.operation, self.org, self.app)
    }
}

/// A name with its identity provider, such as `ada (acme:okta)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QualifiedName<'t> {
    /// The name of a person or group.
    pub name: &'t str,
    /// The provider's ID, after that of its organization if it has one.
    pub provider: &'t str,
}

impl<'t> QualifiedName<'t> {
    /// Reads a principal. Returns `None` if it names no provider.
    pub fn parse(text: &'t str) -> Option<Self> {
        let (name, provider) = text.strip_suffix(')')?.rsplit_once(" (")?;
        Some(Self { name, provider })
    }
}

impl Display for QualifiedName<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name, self.provider)
    }
}

/// The principal of a device that presented an enrollment token, such as `token/7f3a`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TokenPrincipal<'t> {
    /// The token's ID.
    pub id: &'t str,
}

impl<'t> TokenPrincipal<'t> {
    const PREFIX: &'static str = "token/";

    /// Reads a principal. Returns `None` if it isn't a token.
    pub fn parse(text: &'t str) -> Option<Self> {
        text.strip_prefix(Self::PREFIX).map(|id| Self { id })
    }
}

impl Display for TokenPrincipal<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", Self::PREFIX, self.id)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// Free text, in which every separator is frequent.
    const TEXT: &str = "(a|é|:| |: |/| as | \\(|\\)){0,8}";
    const ID: &str = "[a-z0-9-]{1,8}";

    #[test]
    fn stored_formats_do_not_change() {
        let note = AuditTarget::api_token_note("ci", "admin");
        assert_eq!(AuditTarget::with_note("api-token/7", note), "api-token/7: ci as admin");
        let device = DeviceTarget { operation: "peat/enroll/1", org: "acme", app: "alpha" };
        assert_eq!(device.to_string(), "peat/enroll/1 acme/alpha");
        let person = QualifiedName { name: "ada", provider: "acme:okta" };
        assert_eq!(person.to_string(), "ada (acme:okta)");
        assert_eq!(TokenPrincipal { id: "7" }.to_string(), "token/7");
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn target_round_trips(path in "[a/:]{0,8}", note in prop::option::of(TEXT)) {
            let target = AuditTarget { path: &path, note: note.as_deref() };
            let text = target.to_string();
            prop_assert_eq!(AuditTarget::parse(&text), target);
        }

        #[test]
        fn any_stored_target_is_written_back_unchanged(text in TEXT) {
            prop_assert_eq!(AuditTarget::parse(&text).to_string(), text.as_str());
        }

        #[test]
        fn api_token_name_round_trips(name in TEXT, role in ID) {
            let text = AuditTarget::with_note("api-token/7", AuditTarget::api_token_note(&name, role));
            prop_assert_eq!(AuditTarget::parse(&text).api_token_name(), Some(name.as_str()));
        }

        /// `apply` depends on this, and other builds search the whole text.
        #[test]
        fn note_is_found_after_any_separator(text in TEXT, name in "[a: ]{0,3}") {
            let expected = text.contains(&format!(": {name}"));
            prop_assert_eq!(AuditTarget::parse(&text).has_note_starting_with(&name), expected);
        }

        #[test]
        fn device_target_round_trips(operation in TEXT, org in ID, app in ID) {
            let target = DeviceTarget { operation: &operation, org: &org, app: &app };
            let text = target.to_string();
            prop_assert_eq!(DeviceTarget::parse(&text), Some(target));
        }

        #[test]
        fn qualified_name_round_trips(name in TEXT, provider in "([a-z]{1,4}:)?[a-z]{1,4}") {
            let person = QualifiedName { name: &name, provider: &provider };
            let text = person.to_string();
            prop_assert_eq!(QualifiedName::parse(&text), Some(person));
        }
    }
}
