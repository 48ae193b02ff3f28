//! Advice for the operator of a node whose data is corrupt or was rolled back.
//!
//! ```text
//!  stored membership ──► Copies ──┐
//!                                 ├─► advice
//!  dry run of a recovery ─► Recovery ┘
//! ```
//!
//! All such advice comes from [`advice`]. It never says to delete data. It says to abandon a directory only if the
//! other members accept writes, and otherwise names the command that keeps the most.

pub(crate) mod startup;

use std::path::Path;

use crate::raft::StoredMembership;

/// How a member is replaced. Removing it needs a quorum, so the first step fails if the others can't do without it.
const REPLACE: &str =
    "remove this node from the cluster, move its data aside, and let it join again";

/// Who else has a node's data, according to its stored membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Copies {
    /// The other members form a quorum without this node.
    Quorum,
    /// There are other members, but they need this node's vote, even to remove it.
    NoQuorum,
    /// This node is the only member.
    OnlyThis,
    /// The membership can't be read, or is known to be outdated.
    Unknown,
}

impl Copies {
    /// Classifies a membership. If the node's ID is unknown, the node counts as a voter.
    pub(crate) fn of(stored: &StoredMembership, node_id: Option<u64>) -> Self {
        let membership = stored.membership();
        let members: Vec<u64> = membership.nodes().map(|(id, _)| *id).collect();
        let may_be_this_node = |id: &u64| node_id.is_none_or(|own| own == *id);
        match members.as_slice() {
            [] => return Self::Unknown,
            [only] if may_be_this_node(only) => return Self::OnlyThis,
            _ => {}
        }
        // During a membership change, both sets of voters need a quorum.
        let others_suffice = membership.get_joint_config().iter().all(|voters| {
            let others = voters.len() - usize::from(voters.iter().any(may_be_this_node));
            others > voters.len() / 2
        });
        if others_suffice { Self::Quorum } else { Self::NoQuorum }
    }
}

/// What `cluster recover` can keep of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Recovery {
    /// The log up to index `kept`, without the `lost` entries after it.
    Keeps { kept: u64, lost: u64 },
    /// The dry run failed, so only a backup can repair the node.
    Impossible,
    /// It wasn't tried, for example because the node is still running.
    Untested,
}

/// Returns what the operator should do. It has no semicolon, because nodes of 0.1.1 show only what follows the last one.
pub(crate) fn advice(data_dir: &Path, copies: Copies, recovery: Recovery) -> String {
    match copies {
        Copies::Quorum => format!(
            "other members have a copy of the data. If they accept writes, {REPLACE} with an empty data \
             directory and PEAT_JOIN. Otherwise keep the directory, and see docs/operations/recover.md"
        ),
        Copies::NoQuorum => "the other members have no quorum without this node, so keep every data \
             directory. Unless the cluster still accepts writes, stop all nodes, run `peat-gateway cluster \
             recover --data-dir DIR --keep-unconfirmed-entries` on each, and confirm it on the one that \
             keeps the most (see docs/operations/recover.md)"
            .to_owned(),
        Copies::OnlyThis => format!(
            "this node is the only member, so keep its data directory, which is the only copy. To repair \
             it, {}",
            recovery_steps(data_dir, recovery)
        ),
        Copies::Unknown => format!(
            "this data directory may be the only copy, so keep it. If the cluster has other members and \
             they accept writes, {REPLACE}. Otherwise recover the member that keeps the most. For this \
             one, {}",
            recovery_steps(data_dir, recovery)
        ),
    }
}

/// Names the commands that repair a directory in place, where its generated key and its sinks' files are.
fn recovery_steps(data_dir: &Path, recovery: Recovery) -> String {
    let recover = format!("peat-gateway cluster recover --data-dir {}", shell_word(data_dir));
    // A single voter acknowledges a write before it records the entry as committed.
    let from_disk = format!("`{recover} --keep-unconfirmed-entries`");
    let from_backup = format!("`{recover} --from-snapshot FILE`");
    let if_backup_is_newer = format!(
        "`peat-gateway snapshot inspect FILE` shows a backup with a higher index, run {from_backup} instead"
    );
    match recovery {
        Recovery::Keeps { kept, lost } => format!(
            "run {from_disk}, which keeps the log up to index {kept} of {}. If {if_backup_is_newer}",
            kept + lost
        ),
        Recovery::Impossible => format!(
            "restore the newest backup with {from_backup}, which moves the corrupt files aside"
        ),
        Recovery::Untested => format!(
            "stop the node and run {from_disk}, which shows what it can keep. If that fails, or if \
             {if_backup_is_newer}"
        ),
    }
}

/// Returns a path that can be pasted into a shell in any working directory.
fn shell_word(path: &Path) -> String {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let text = absolute.display().to_string();
    if text.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c)) {
        return text;
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use openraft::Membership;

    use super::*;

    fn copies(voters: &[&[u64]], learners: &[u64], node_id: Option<u64>) -> Copies {
        let voters: Vec<BTreeSet<u64>> =
            voters.iter().map(|set| set.iter().copied().collect()).collect();
        let membership = Membership::new_with_defaults(voters, learners.iter().copied());
        Copies::of(&StoredMembership::new(None, membership), node_id)
    }

    #[test]
    fn a_node_is_replaceable_only_if_the_others_have_a_quorum_without_it() {
        assert_eq!(Copies::of(&StoredMembership::default(), Some(1)), Copies::Unknown);
        for node_id in [Some(1), None] {
            assert_eq!(copies(&[&[1]], &[], node_id), Copies::OnlyThis);
            assert_eq!(copies(&[&[1]], &[2, 3], node_id), Copies::NoQuorum);
            assert_eq!(copies(&[&[1, 2]], &[3], node_id), Copies::NoQuorum);
            assert_eq!(copies(&[&[1, 2], &[1, 2, 3]], &[], node_id), Copies::NoQuorum);
            assert_eq!(copies(&[&[1, 2, 3]], &[], node_id), Copies::Quorum);
        }
        assert_eq!(copies(&[&[1]], &[2], Some(2)), Copies::Quorum, "a learner");
        assert_eq!(copies(&[&[1]], &[], Some(2)), Copies::Quorum, "a node that is joining");
    }

    #[test]
    fn advice_never_deletes_and_abandons_a_directory_only_if_others_accept_writes() {
        let recoveries =
            [Recovery::Keeps { kept: 8, lost: 1 }, Recovery::Impossible, Recovery::Untested];
        for copies in [Copies::Quorum, Copies::NoQuorum, Copies::OnlyThis, Copies::Unknown] {
            for recovery in recoveries {
                let text = advice(Path::new("/data"), copies, recovery);
                assert!(!text.contains("delete") && !text.contains(';'), "{text}");
                let may_replace = matches!(copies, Copies::Quorum | Copies::Unknown);
                assert_eq!(text.contains("join"), may_replace, "{text}");
                assert_eq!(text.contains("they accept writes, remove"), may_replace, "{text}");
                assert_eq!(text.contains("empty"), copies == Copies::Quorum, "{text}");
                assert_eq!(text.contains("cluster recover"), copies != Copies::Quorum, "{text}");
            }
        }
    }

    #[test]
    fn paths_are_quoted_for_the_shell() {
        assert_eq!(shell_word(Path::new("/var/lib/peat-gateway")), "/var/lib/peat-gateway");
        assert_eq!(shell_word(Path::new("/Bo's data")), r"'/Bo'\''s data'");
        assert!(shell_word(Path::new("data")).contains("/data"));
    }
}
