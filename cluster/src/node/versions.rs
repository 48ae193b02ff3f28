//! The cluster's version: what each member supports, and which commands may be proposed. Module
//! `raise` raises the version.
//!
//! Each command declares the version that it requires (see the table in
//! `peat_gateway_state::command::version`). This is checked in three places: on the node that receives the
//! client's request, before forwarding; on the leader, for forwarded commands; and again in `apply`. Commands
//! that every build supports skip the check.

use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use peat_gateway_state::record::Upgrade as Who;
use peat_gateway_state::version_gates::{FIRST_VERSION, FLOOR_VERSION};
use peat_gateway_state::{Command, Envelope, VERSION, query};
use tokio_util::sync::CancellationToken;

use super::core::Core;
use super::read::ReadRounds;
use super::read::view::read;
use super::status;
use crate::blocking::blocking;
use crate::error::{CommonVersionError, ProposeError};
use crate::request::Consistency;
use crate::status::{NodeStatus, NodeVersions, Role, Upgrade};
use peat_gateway_host::causes::chain;

/// Timeout for members to report their supported versions.
pub(super) const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for the linearizable read that confirms the cluster version before a command is
/// rejected as too new.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);
/// Minimum interval between checks of the state for a new version. Applying entries doesn't wait for it.
const MARK_INTERVAL: Duration = Duration::from_millis(200);

/// The highest cluster version that this node has seen.
pub(crate) struct KnownVersion {
    newest: AtomicU16,
}

impl KnownVersion {
    pub(crate) fn new() -> Self {
        Self { newest: AtomicU16::new(FIRST_VERSION) }
    }
}

/// Checks commands and builds against the cluster's version.
pub(crate) struct Versions<'a> {
    pub(crate) core: &'a Core,
    pub(crate) known: &'a KnownVersion,
    pub(crate) reads: &'a ReadRounds,
}

impl Versions<'_> {
    /// Returns the cluster version as applied on this node.
    pub(crate) fn cluster_version(&self) -> u16 {
        let known = self.known.newest.load(Ordering::Relaxed);
        if known >= VERSION {
            // The version never decreases, and this build would not run in a newer one.
            return known;
        }
        let applied = match query::settings(&self.core.store.view()) {
            Ok(settings) => settings.map_or(FIRST_VERSION, |settings| settings.version),
            Err(error) => {
                tracing::error!(error = chain(&error), "could not read the cluster's version");
                FIRST_VERSION
            }
        };
        self.known.newest.fetch_max(applied, Ordering::Relaxed).max(applied)
    }

    /// Whether the cluster is known to have reached this version. Versions never decrease.
    fn has_version(&self, needed: u16) -> bool {
        needed <= FIRST_VERSION
            || needed <= self.known.newest.load(Ordering::Relaxed)
            || needed <= self.cluster_version()
    }

    /// Checks that a new member's build supports the cluster's version.
    ///
    /// # Errors
    /// A message that states whether the node needs a newer or an older build.
    pub(crate) fn check_member_version(&self, versions: NodeVersions) -> Result<(), String> {
        // A cluster that has no version yet gets at least this one.
        let version = self.cluster_version().max(FLOOR_VERSION);
        if (versions.min..=versions.max).contains(&version) {
            return Ok(());
        }
        let min = versions.min;
        let max = versions.max;
        let other = if max < version { "a newer" } else { "an older" };
        Err(format!(
            "the cluster is at version {version}, but the node's build supports {min} to {max}; start \
             it with {other} build"
        ))
    }

    /// Rejects a command that requires a newer cluster version. Other commands pass without a call to
    /// another node.
    pub(super) async fn admit(&self, command: &Command) -> Result<(), ProposeError> {
        let needed = command.minimum_version();
        if self.has_version(needed) || command.sets_version() {
            return Ok(());
        }
        // This node may not have applied an upgrade that the client already knows of.
        let newest = read(self.core, self.reads, Consistency::default(), CONFIRM_TIMEOUT).await;
        newest.map_err(|error| ProposeError::Unavailable(error.to_string()))?;
        if self.has_version(needed) {
            return Ok(());
        }
        let version = self.cluster_version();
        let members = status::members(self.core, QUERY_TIMEOUT).await;
        let blockers = blockers(needed, &members);
        let held_back = if blockers.is_empty() {
            "every member supports it; finish the upgrade with `peat-gateway cluster \
                     upgrade`"
                .to_owned()
        } else {
            blockers.join("; ")
        };
        Err(ProposeError::TooNew { needed, version, held_back })
    }

    /// Rejects a forwarded command that requires a newer cluster version than this node has applied.
    pub(super) fn admit_envelope(&self, envelope: &[u8]) -> Result<(), String> {
        let needed = Envelope::version_of(envelope).ok_or("the command can't be read")?;
        if self.has_version(needed) {
            return Ok(());
        }
        let version = self.cluster_version();
        Err(format!("this requires cluster version {needed}, but the cluster is at {version}"))
    }

    /// Returns the highest version that all members support.
    pub(crate) async fn max_common_version(
        &self,
        timeout: Duration,
    ) -> Result<u16, CommonVersionError> {
        let members = status::members(self.core, timeout).await;
        let mut common = VERSION;
        for member in &members {
            match member.versions {
                Some(versions) => common = common.min(versions.max),
                None => {
                    return Err(CommonVersionError::NoResponse {
                        node_id: member.node_id,
                        member: display_name(member),
                    });
                }
            }
        }
        Ok(common)
    }

    /// Returns the pending upgrade for these members, if any.
    pub(crate) fn upgrade(&self, members: &[NodeStatus]) -> Option<Upgrade> {
        let settings = query::settings(&self.core.store.view()).ok().flatten()?;
        upgrade(settings.version, settings.upgrade.unwrap_or_default(), members)
    }
}

/// Keeps the version in the data directory equal to the cluster's version, until `shutdown`.
pub(super) async fn persist_cluster_version(versions: Versions<'_>, shutdown: CancellationToken) {
    let mut changes = versions.core.store.changes();
    let mut marked = FIRST_VERSION;
    loop {
        changes.borrow_and_update();
        let version = versions.cluster_version();
        if version > marked {
            let store = versions.core.store.clone();
            let written = blocking(move || store.mark_version(version)).await;
            match written.map_err(std::io::Error::other).flatten() {
                Ok(()) => marked = version,
                Err(error) => tracing::warn!(
                    %error,
                    version,
                    "could not record the cluster's version in the data directory"
                ),
            }
        }
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = tokio::time::sleep(MARK_INTERVAL) => {}
        }
        if marked >= VERSION {
            return;
        }
        tokio::select! {
            () = shutdown.cancelled() => return,
            changed = changes.changed() => if changed.is_err() { return },
        }
    }
}

/// Returns the pending upgrade for these members in a cluster at `version`; `None` if no build is newer.
pub(super) fn upgrade(version: u16, who: Who, members: &[NodeStatus]) -> Option<Upgrade> {
    let known = || members.iter().filter_map(|member| member.versions);
    let newest = known().map(|versions| versions.max).max()?;
    let common = known().map(|versions| versions.max).min()?;
    let to = if common > version { common } else { newest };
    if to <= version {
        return None;
    }
    let held_back_by = blockers(to, members);
    let agrees_in = known().map(|versions| versions.agrees_in).max();
    let automatic_in = agrees_in.filter(|_| held_back_by.is_empty() && matches!(who, Who::Auto));
    Some(Upgrade { to, held_back_by, automatic_in })
}

/// Describes each member that blocks an upgrade to this version, and what to do about it.
fn blockers(to: u16, members: &[NodeStatus]) -> Vec<String> {
    let blocker = |member: &NodeStatus| match member.versions {
        Some(versions) if versions.max >= to => None,
        Some(versions) => Some(format!(
            "{} runs build {}, which supports up to version {}: upgrade it",
            display_name(member),
            member.build_version,
            versions.max
        )),
        None => Some(format!(
            "{} is {}, so its supported versions are unknown: start it, or, if it is lost, exclude it \
             (`peat-gateway cluster upgrade --without {}`)",
            display_name(member),
            if member.role == Role::Down { "down" } else { "not responding" },
            member.node_id
        )),
    };
    members.iter().filter_map(blocker).collect()
}

fn display_name(member: &NodeStatus) -> String {
    match member.name.as_str() {
        "" => format!("node {}", member.node_id),
        name => format!("node {name} ({})", member.node_id),
    }
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::ids::NodeId;

    use super::*;

    /// Returns a member that supports versions up to `max` (down if `None`) and agrees in `agrees_in_s` seconds.
    fn member(name: &str, max: Option<u16>, agrees_in_s: u64) -> NodeStatus {
        let agrees_in = Duration::from_secs(agrees_in_s);
        NodeStatus {
            node_id: NodeId(name.len() as u64),
            name: name.to_owned(),
            http_address: String::new(),
            peer_address: String::new(),
            role: if max.is_some() { Role::Follower } else { Role::Down },
            term: 1,
            applied_index: 1,
            last_log_index: 1,
            voter: true,
            reachable: max.is_some(),
            matched_index: None,
            lag: None,
            last_contact_ms: None,
            alarms: Vec::new(),
            problem: None,
            state_hash: None,
            needs_space: false,
            build_version: "0.1.0".to_owned(),
            versions: max.map(|max| NodeVersions { min: 1, max, agrees_in }),
        }
    }

    #[test]
    fn upgrade_waits_for_the_slowest_member_and_names_blockers() {
        let all = |a, b| upgrade(1, Who::Auto, &[member("a", a, 0), member("bb", b, 60)]);
        assert_eq!(all(Some(1), Some(1)), None, "no build is newer");
        assert_eq!(all(Some(1), None), None, "no build is known to be newer");

        let ready = all(Some(2), Some(2)).expect("an upgrade");
        assert_eq!((ready.to, ready.held_back_by.len()), (2, 0));
        assert_eq!(ready.automatic_in, Some(Duration::from_secs(60)));

        let old = all(Some(2), Some(1)).expect("an upgrade");
        assert_eq!((old.to, old.automatic_in), (2, None));
        let reason = old.held_back_by.join("; ");
        assert!(reason.contains("node bb (") && reason.contains("up to version 1"), "{reason}");

        let down = all(Some(2), None).expect("an upgrade");
        assert_eq!(down.automatic_in, None);
        let reason = down.held_back_by.join("; ");
        assert!(reason.contains("node bb (") && reason.contains("is down"), "{reason}");
    }

    #[test]
    fn upgrade_targets_the_highest_version_that_all_members_support() {
        let members = [member("a", Some(4), 0), member("bb", Some(3), 0)];
        let found = upgrade(2, Who::Manual, &members).expect("an upgrade");
        assert_eq!((found.to, found.held_back_by.len(), found.automatic_in), (3, 0, None));
        let further = upgrade(3, Who::Manual, &members).expect("an upgrade");
        assert_eq!((further.to, further.held_back_by.len()), (4, 1));
    }
}
