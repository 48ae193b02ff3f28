//! Reads the cluster's security settings, and the idle timeout that they give a session. Since cluster version 11.

use std::collections::BTreeMap;

use super::{bindings_of, indexed_entries, provisioning, record, scoped};
use crate::hash::sha256;
use crate::keys::OwnedRow;
use crate::operation::Operation;
use crate::record::{
    ApiToken, DirectoryIndex, Holder, Person, Provisioning, Role, SESSION_IDLE_MS, Session,
};
use crate::space::{ReadError, Reader, Space};

/// The name of the setting that requires the FIPS build.
pub const REQUIRE_FIPS: &str = "require_fips";
/// The name of the setting that lists what organizations may connect to. Since cluster version 12.
pub const OUTBOUND_ALLOW: &str = "outbound_allow";
/// The name of the setting with the URL at which browsers reach the gateway. Since cluster version 12.
pub const PUBLIC_URL: &str = "public_url";

/// Returns the security settings that don't have their defaults: each name with its value as JSON.
///
/// # Errors
/// The state can't be read.
pub fn security_settings(reader: &dyn Reader) -> Result<BTreeMap<String, String>, ReadError> {
    Ok(record(reader, Space::Cluster, &OwnedRow::SecuritySettings.key(None))?.unwrap_or_default())
}

/// Whether every member must run the FIPS build.
///
/// # Errors
/// The state can't be read.
pub fn requires_fips(reader: &dyn Reader) -> Result<bool, ReadError> {
    Ok(security_settings(reader)?.get(REQUIRE_FIPS).is_some_and(|value| value == "true"))
}

/// Returns the ID by which a client accepts a sign-in notice. Another text has another ID.
pub fn notice_id(text: &str) -> String {
    let mut id = sha256([text.as_bytes()]).to_string();
    id.truncate(16);
    id
}

/// The idle timeouts of sessions. Everything that asks whether a session has expired goes through this type, so that
/// `apply` and the nodes' checks agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdleTimeouts {
    /// The timeout of all other sessions, in ms.
    pub user_ms: u64,
    /// The timeout of administrators' sessions, in ms. It is never the longer one.
    pub admin_ms: u64,
}

impl IdleTimeouts {
    /// Reads the timeouts that are in force.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn read(reader: &dyn Reader) -> Result<Self, ReadError> {
        let settings = security_settings(reader)?;
        let number = |name: &str| settings.get(name)?.parse::<u64>().ok();
        let user_ms = number("session_idle_ms").unwrap_or(SESSION_IDLE_MS);
        let admin_ms = number("admin_session_idle_ms").unwrap_or(user_ms).min(user_ms);
        Ok(Self { user_ms, admin_ms })
    }

    /// Returns a session's timeout in ms, given its holder's current roles.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn of(self, reader: &dyn Reader, session: &Session) -> Result<u64, ReadError> {
        if self.admin_ms < self.user_ms && is_administrator(reader, &session.holder)? {
            Ok(self.admin_ms)
        } else {
            Ok(self.user_ms)
        }
    }

    /// Returns when a session expires if it stays idle, in Unix ms.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn idle_until(self, reader: &dyn Reader, session: &Session) -> Result<u64, ReadError> {
        let timeout_ms = self.of(reader, session)?;
        Ok(session.last_used_at.saturating_add(timeout_ms).min(session.expires_at()))
    }

    /// Returns all sessions, each with [`Self::idle_until`].
    ///
    /// # Errors
    /// The state can't be read.
    pub fn all_sessions(reader: &dyn Reader) -> Result<Vec<(Session, u64)>, ReadError> {
        let timeouts = Self::read(reader)?;
        let with_expiry = |session| {
            let until = timeouts.idle_until(reader, &session)?;
            Ok((session, until))
        };
        super::all_scoped(reader)?.into_iter().map(with_expiry).collect()
    }
}

fn is_administrator(reader: &dyn Reader, holder: &Holder) -> Result<bool, ReadError> {
    match holder {
        Holder::AdminToken(_) => Ok(true),
        Holder::ApiToken { id, .. } => {
            let token = scoped::<ApiToken>(reader, id)?;
            Ok(token.is_some_and(|token| is_privileged(token.grant.role)))
        }
        Holder::Person { person, .. } => {
            for grantee in with_directory_groups(reader, person)?.grantees() {
                let bindings = bindings_of(reader, &grantee)?;
                if bindings.iter().any(|binding| is_privileged(binding.grant.role)) {
                    return Ok(true);
                }
            }
            Ok(false)
        }
    }
}

/// Adds the groups that a directory lists to those of the claims. Authorization uses a subset of them, so nobody has a
/// role that is missed here.
fn with_directory_groups(reader: &dyn Reader, person: &Person) -> Result<Person, ReadError> {
    let mut person = person.clone();
    if let Provisioning::Active(user) = provisioning(reader, &person)? {
        for group in indexed_entries(reader, &person.provider, DirectoryIndex::Groups, &user)? {
            person.groups.push(group.content.name);
            person.groups.extend(group.content.external_id);
        }
    }
    Ok(person)
}

/// Whether a role allows more than reading. `apply` depends on it, so a role changes sides only with a cluster version.
fn is_privileged(role: Role) -> bool {
    Operation::of(role).any(|operation| !operation.permission().ends_with(":read"))
}
