//! Reads of admission rules.

use super::{Scoped, owned_by, record};
use crate::ids::OrgId;
use crate::keys;
use crate::record::AdmissionRule;
use crate::space::{ReadError, Reader, Space};

impl Scoped for AdmissionRule {
    const SPACE: Space = Space::AdmissionRule;
    const NOUN: &'static str = "admission rule";
}

/// Returns an organization's rules in evaluation order: by priority, then deny rules first, then by ID.
pub fn rules(reader: &dyn Reader, org: &OrgId) -> Result<Vec<AdmissionRule>, ReadError> {
    let mut rules: Vec<AdmissionRule> = owned_by(reader, Some(org))?;
    rules.sort_by_key(|rule| (rule.terms.priority, rule.terms.allows.is_some()));
    Ok(rules)
}

/// Returns the log index of the last change to any of an organization's rules; 0 before the first.
pub fn rules_revision(reader: &dyn Reader, org: &OrgId) -> Result<u64, ReadError> {
    Ok(record(reader, Space::RulesRevision, &keys::organization(org))?.unwrap_or_default())
}

/// Whether an organization has an identity provider, enabled or not.
pub fn has_provider(reader: &dyn Reader, org: &OrgId) -> Result<bool, ReadError> {
    let (start, end) = keys::scoped_range(Some(org), "");
    let mut has_one = false;
    reader.scan(Space::Provider, &start, &end, false, &mut |_, _| {
        has_one = true;
        false
    })?;
    Ok(has_one)
}
