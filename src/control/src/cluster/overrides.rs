//! The two cluster settings that a node's own configuration can override: the public URL and the outbound list.
//!
//! ```text
//!   the node's own value ──► or else the cluster's ──► or else the default
//! ```
//!
//! Every use reads the node's applied state, so a change needs no restart, and no moment at startup is without the list.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use peat_gateway_cluster::Handle;
use peat_gateway_config::Config;
use peat_gateway_host::causes::chain;
use peat_gateway_host::live::Live;
use peat_gateway_net::allow_list::Entry;
use peat_gateway_net::guard::Policy;
use peat_gateway_state::query::{OUTBOUND_ALLOW, PUBLIC_URL, security_settings};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::vitals::{MemberQuery, Nodes};
use crate::Error;

/// The values in one node's configuration. Members exchange them as JSON, so new fields must be optional.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Overrides {
    public_url: Option<String>,
    outbound_allow: Option<Vec<String>>,
}

impl Overrides {
    /// Returns the values that a configuration sets.
    pub fn of(config: &Config) -> Self {
        let entries = Vec::from_iter(config.gateway.outbound_allow.iter().map(Entry::to_string));
        Self {
            public_url: config.identity.public_url.clone(),
            outbound_allow: (!entries.is_empty()).then_some(entries),
        }
    }
}

/// Returns the outbound policy of a node. It allows nothing while the cluster's list can't be read.
pub fn outbound_policy(config: &Config, handle: &Handle) -> Live<Policy> {
    let own = Policy::new(&config.gateway.outbound_allow);
    if own.is_set() {
        return Live::fixed(own);
    }
    let handle = handle.clone();
    let parsed = Mutex::new(ParsedList::default());
    Live::new(move || match security_settings(&handle.local_view()) {
        Ok(stored) => parsed.lock().unwrap_or_else(PoisonError::into_inner).update(&stored),
        Err(error) => {
            tracing::error!(
                error = chain(&error),
                "failed to read the outbound list; allowing nothing"
            );
            Policy::closed()
        }
    })
}

/// Returns the URL at which people reach a node's API, without a trailing slash.
pub fn public_url(config: &Config, handle: &Handle) -> Live<String> {
    if let Some(own) = &config.identity.public_url {
        return Live::fixed(trimmed(own));
    }
    let handle = handle.clone();
    let advertised = trimmed(config.gateway.http_advertise.as_deref().unwrap_or_default());
    Live::new(move || {
        let stored = security_settings(&handle.local_view()).unwrap_or_default();
        stored_url(&stored).unwrap_or_else(|| advertised.clone())
    })
}

/// The latest list that was parsed. Clones of one policy are cheap to compare.
#[derive(Default)]
struct ParsedList {
    json: Option<String>,
    policy: Policy,
}

impl ParsedList {
    fn update(&mut self, stored: &BTreeMap<String, String>) -> Policy {
        if stored.get(OUTBOUND_ALLOW) != self.json.as_ref() {
            self.json = stored.get(OUTBOUND_ALLOW).cloned();
            self.policy = stored_policy(stored).unwrap_or_default();
        }
        self.policy.clone()
    }
}

impl Nodes {
    /// Describes how the members' own values differ from each other and from the cluster's. It names no value, because
    /// `/health` is public. Members that don't respond are left out.
    ///
    /// # Errors
    /// The state can't be read.
    pub async fn setting_conflicts(&self) -> Result<Vec<String>, Error> {
        let members = self.query_all::<Overrides>(MemberQuery::Overrides).await?.value;
        let stored = security_settings(self.store.read_local().await?.reader())?;
        let mut urls = Vec::new();
        let mut lists = Vec::new();
        for member in members {
            let Ok(own) = member.answer else { continue };
            urls.push((member.name.clone(), own.public_url.as_deref().map(trimmed)));
            lists.push((member.name, own.outbound_allow.as_deref().map(parse_list)));
        }
        let conflicts = [
            conflict(PUBLIC_URL, stored_url(&stored).as_ref(), &urls),
            conflict(OUTBOUND_ALLOW, stored_policy(&stored).as_ref(), &lists),
        ];
        Ok(conflicts.into_iter().flatten().collect())
    }
}

/// Compares the cluster's value of a setting with the members' own, which are given by the members' names.
fn conflict<T: PartialEq>(
    setting: &str,
    of_cluster: Option<&T>,
    members: &[(String, Option<T>)],
) -> Option<String> {
    let names = |is_selected: &dyn Fn(Option<&T>) -> bool| {
        let selected = members.iter().filter(|(_, own)| is_selected(own.as_ref()));
        Vec::from_iter(selected.map(|(name, _)| name.as_str())).join(", ")
    };
    if of_cluster.is_some() {
        let others = names(&|own| own.is_some() && own != of_cluster);
        return (!others.is_empty()).then(|| {
            format!("{setting} in the configuration of {others} differs from the cluster's, and overrides it")
        });
    }
    let (first, value) = members.iter().find(|(_, own)| own.is_some())?;
    let others = names(&|own| own != value.as_ref());
    (!others.is_empty()).then(|| {
        format!("{setting} in the configuration of {first} is different or missing on {others}")
    })
}

fn stored_url(stored: &BTreeMap<String, String>) -> Option<String> {
    stored.get(PUBLIC_URL).map(|json| trimmed(&decode::<String>(json)))
}

fn stored_policy(stored: &BTreeMap<String, String>) -> Option<Policy> {
    stored.get(OUTBOUND_ALLOW).map(|json| parse_list(&decode::<Vec<String>>(json)))
}

fn decode<T: DeserializeOwned + Default>(json: &str) -> T {
    serde_json::from_str(json).unwrap_or_default()
}

/// A list that this build can't parse allows nothing, because skipping an entry could widen it.
fn parse_list(list: &[String]) -> Policy {
    match list.iter().map(|entry| entry.parse()).collect::<Result<Vec<Entry>, _>>() {
        Ok(entries) if !entries.is_empty() => Policy::new(&entries),
        _ => Policy::closed(),
    }
}

fn trimmed(url: &str) -> String {
    url.trim().trim_end_matches('/').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_list_that_cannot_be_parsed_allows_nothing() {
        for json in ["{", "[]", "7", r#"["public", "a later syntax"]"#] {
            let stored = BTreeMap::from([(OUTBOUND_ALLOW.to_owned(), json.to_owned())]);
            assert_eq!(ParsedList::default().update(&stored), Policy::closed(), "{json}");
        }
        assert!(!ParsedList::default().update(&BTreeMap::new()).is_set());
    }
}
