//! Exit codes. Each has one meaning, which is listed in `docs/reference/cli.md`.

use std::process::ExitCode;

/// The outcome of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    /// The command succeeded.
    Done = 0,
    /// The command failed for a reason that no other code covers; see stderr.
    Failed = 1,
    /// The arguments are invalid; nothing was changed.
    Usage = 2,
    /// The named resource doesn't exist.
    NotFound = 3,
    /// The request is invalid or conflicts with the current state; nothing was changed.
    Rejected = 4,
    /// The token is missing, invalid, or lacks the required permission.
    Forbidden = 5,
    /// No node could serve the request. Nothing was changed, so it is safe to retry.
    Unavailable = 6,
    /// The change may have been applied; check before retrying.
    UnknownOutcome = 7,
    /// `diff` found a difference.
    Differs = 8,
    /// `apply` left changes that wait for an approval.
    ApprovalPending = 9,
    /// `import` left out only records that have no effect.
    ObsoleteLeftOut = 10,
    /// `import` left out records that matter.
    RecordsLeftOut = 11,
    /// A node had a fatal storage or consensus error.
    NodeFailed = 70,
    /// A deposed leader's tasks didn't stop in time, so the process exited; restart it.
    LeaderWorkStuck = 75,
    /// The configuration or the key is invalid; restarting won't help.
    Configuration = 78,
    /// A second signal forced an immediate exit.
    Interrupted = 130,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        ExitCode::from(exit as u8)
    }
}

impl Exit {
    /// Returns the exit code for an unsuccessful HTTP status.
    pub fn of_status(status: u16) -> Self {
        match status {
            401 | 403 => Exit::Forbidden,
            404 => Exit::NotFound,
            429 | 502 | 503 | 507 => Exit::Unavailable,
            504 => Exit::UnknownOutcome,
            400..=499 => Exit::Rejected,
            _ => Exit::Failed,
        }
    }
}
