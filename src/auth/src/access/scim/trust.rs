//! How long a directory is trusted, and whom it doesn't match.

use std::ops::RangeInclusive;

use crate::service::expiry_time;
use peat_gateway_api_types::{ScimTrust, ScimTrustPatch, UnmatchedPerson};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::{ChangeDirectory, DirectoryChange};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::{
    Directory, DirectoryTrust, PERSON_NAME_BYTES_MAX, Provisioning, SUBJECT_PREFIX, is_plain_name,
};
use peat_gateway_state::{Command, Envelope, Reader, query};

use super::{DAY_MS, Scim, authorize_provider};
use crate::access::Operation;
use crate::{Call, Error, Reply};

/// The range of a directory's trust period, in ms.
const TRUST_MS: RangeInclusive<u64> = 1000..=365 * DAY_MS;
/// Maximum number of exempt subjects per directory.
const EXEMPT_MAX: usize = 100;
/// A provider's requests are recorded at most this often, or ten times per trust period if that is more often.
const CONTACT_INTERVAL_MS: u64 = 3_600_000;

impl Scim {
    /// Returns how far a provider's directory is trusted, and whom it doesn't match.
    ///
    /// # Errors
    /// `not_found` if SCIM is disabled.
    pub async fn trust(&self, call: &Call, provider: &str) -> Result<Reply<ScimTrust>, Error> {
        let provider = authorize_provider(call, Operation::ReadAccess, provider)?;
        self.store.read_blocking(call, move |state, _| view(state, &provider)).await
    }

    /// Changes a directory's trust period or its exempt subjects.
    ///
    /// # Errors
    /// `not_found`, `invalid_settings`, `approval_required`, `version_not_enabled`.
    pub async fn change_trust(
        &self,
        call: &Call,
        provider: &str,
        patch: ScimTrustPatch,
    ) -> Result<Reply<ScimTrust>, Error> {
        let provider = authorize_provider(call, Operation::ChangeProvider, provider)?;
        let snapshot = self.store.read_linearizable(0).await?;
        let before = query::directory_trust(snapshot.reader(), &provider)?.unwrap_or_default();
        drop(snapshot);
        let trust_ms = patch.trust_ms.unwrap_or(before.trust_ms);
        if !TRUST_MS.contains(&trust_ms) {
            let detail = "the trust period must be between 1 second and 365 days";
            return Err(Error::field("invalid_settings", "/trust_ms", detail));
        }
        let exempt = patch.exempt.map_or(Ok(before.exempt), |given| subjects(&given))?;
        let change = command(&provider, DirectoryChange::Configure { trust_ms, exempt });
        let index = self.store.propose(call, change).await?.index;
        self.store.read_since(index).await?.read_long(move |state| view(state, &provider)).await
    }

    /// Extends the trust in a directory whose provider has sent a request. A failure only shortens it.
    pub(super) async fn record_contact(&self, provider: &ScopedId, trust: &DirectoryTrust) {
        let interval_ms = CONTACT_INTERVAL_MS.min(trust.trust_ms / 10);
        if unix_ms() < trust.contacted_at.saturating_add(interval_ms) {
            return;
        }
        let contact = command(provider, DirectoryChange::Contact);
        let envelope = Envelope::new(self.store.node_actor(), contact);
        if let Err(error) = self.store.propose_envelope(&envelope).await {
            tracing::warn!(%provider, %error, "failed to record a SCIM request");
        }
    }
}

fn command(provider: &ScopedId, change: DirectoryChange) -> Command {
    Command::ChangeDirectory(ChangeDirectory::new(provider.clone(), change))
}

fn subjects(given: &[String]) -> Result<Vec<String>, Error> {
    let trimmed = given.iter().map(|text| text.trim());
    let mut subjects: Vec<String> =
        trimmed.map(|text| text.strip_prefix(SUBJECT_PREFIX).unwrap_or(text).to_owned()).collect();
    subjects.sort_unstable();
    subjects.dedup();
    if subjects.len() > EXEMPT_MAX || !subjects.iter().all(|subject| is_plain_name(subject)) {
        let detail = format!(
            "specify at most {EXEMPT_MAX} subjects of 1 to {PERSON_NAME_BYTES_MAX} bytes, without control characters"
        );
        return Err(Error::field("invalid_settings", "/exempt", detail));
    }
    Ok(subjects)
}

fn view(state: &dyn Reader, provider: &ScopedId) -> Result<ScimTrust, Error> {
    let directory = query::scoped::<Directory>(state, provider)?
        .ok_or_else(|| Error::not_found("SCIM directory", &provider.to_string()))?;
    let stored = query::directory_trust(state, provider)?;
    let mut view = ScimTrust::default();
    view.contacted_at = stored.as_ref().map(|trust| trust.contacted_at);
    view.trusted_until =
        stored.as_ref().map_or(directory.secret.until, |trust| trust.end(&directory));
    view.trusted = expiry_time(state)? < view.trusted_until;
    let denies = stored.is_some() && directory.users + directory.deleted_users > 0;
    let trust = stored.unwrap_or_default();
    view.unmatched = unmatched(state, provider)?;
    for person in &mut view.unmatched {
        person.denied = denies && !trust.exempt.contains(&person.subject);
    }
    view.trust_ms = trust.trust_ms;
    view.exempt = trust.exempt;
    Ok(view)
}

/// Returns everyone who has signed in and matches no SCIM user, the most recently seen first.
fn unmatched(state: &dyn Reader, provider: &ScopedId) -> Result<Vec<UnmatchedPerson>, Error> {
    let mut people = Vec::new();
    for account in query::accounts(state, provider)? {
        // Offboarding also leaves an account, but its holder needs nobody's attention.
        if account.confirmed_at > account.offboarded_at
            && query::provisioning(state, &account.person)? == Provisioning::Unmanaged
        {
            let mut person = UnmatchedPerson::default();
            person.subject = account.person.subject;
            person.name = account.person.name;
            person.last_seen = account.confirmed_at;
            people.push(person);
        }
    }
    people.sort_by_key(|person| std::cmp::Reverse(person.last_seen));
    Ok(people)
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::record::{Account, Person};
    use peat_gateway_state::{MemoryRows, Space, codec, keys};

    use super::*;

    #[test]
    fn every_unmatched_person_is_listed_however_many_there_are() {
        let provider = ScopedId { org: None, id: "corp".to_owned() };
        let mut rows = MemoryRows::default();
        for confirmed_at in 1..=1500 {
            let subject = format!("user-{confirmed_at}");
            let key = keys::account(&provider, &subject);
            let person = Person {
                provider: provider.clone(),
                name: subject.clone(),
                subject,
                groups: Vec::new(),
                method: String::new(),
            };
            let account = Account {
                person,
                confirmed_at,
                suspended_at: 0,
                offboarded_at: 0,
                scim_user: None,
            };
            rows.insert((Space::Account, key), codec::encode(&account));
        }
        let people = unmatched(&rows, &provider).unwrap();
        assert!(people.iter().map(|person| person.last_seen).eq((1..=1500).rev()));
    }
}
