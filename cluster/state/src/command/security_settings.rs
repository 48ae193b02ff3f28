//! Changes the cluster's security settings. Since cluster version 11.

use minicbor::{Decode, Encode};

/// Sets or resets some of the security settings, and keeps the others.
///
/// `apply` stores and audits names and values, and interprets only the idle timeouts.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeSecuritySettings {
    /// Each setting's name and its value as JSON; `None` resets it.
    #[n(0)]
    pub changes: Vec<(String, Option<String>)>,
    /// The fingerprints of the encrypted keys that are in use, if the change requires the FIPS build. Since version 12.
    #[n(1)]
    pub encrypted_keys: Option<Vec<u64>>,
}

impl ChangeSecuritySettings {
    /// Whether the command sets or resets this setting.
    pub(crate) fn names(&self, setting: &str) -> bool {
        self.changes.iter().any(|(name, _)| name == setting)
    }
}
