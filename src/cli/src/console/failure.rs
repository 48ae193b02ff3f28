//! The failure of a command, and its exit code.

use std::io::Write as _;
use std::process::ExitCode;

use peat_gateway_client::Error;
use peat_gateway_host::exit::Exit;
use peat_gateway_state::SnapshotError;

/// A command failure: the message to print and the exit code.
#[derive(Debug)]
pub struct Failure {
    exit: Exit,
    message: String,
}

impl Failure {
    /// Creates a failure with an exit code and a message.
    pub fn new(exit: Exit, message: impl Into<String>) -> Self {
        Self { exit, message: message.into() }
    }

    /// Returns the exit code.
    pub fn exit(&self) -> Exit {
        self.exit
    }

    /// Returns the message that is printed to stderr.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Prints the message to stderr, and returns the exit code of the process.
    pub fn report(&self) -> ExitCode {
        // A failure to write to stderr can't be reported anywhere.
        drop(writeln!(std::io::stderr(), "peat-gateway: {}", self.message));
        self.exit.into()
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::new(exit_of(&error), error.to_string())
    }
}

/// Returns the exit code of a command whose request failed.
pub(crate) fn exit_of(error: &Error) -> Exit {
    match error {
        Error::Usage(_) => Exit::Usage,
        Error::Unreachable { .. } => Exit::Unavailable,
        Error::Lost { .. } => Exit::UnknownOutcome,
        Error::Problem { code, .. } if code == "unknown_outcome" => Exit::UnknownOutcome,
        Error::Problem { status, .. } => Exit::of_status(*status),
        Error::Unexpected { .. } => Exit::Failed,
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::new(Exit::Failed, error.to_string())
    }
}

impl From<SnapshotError> for Failure {
    fn from(error: SnapshotError) -> Self {
        let exit = match &error {
            SnapshotError::Rejected(_) => Exit::Rejected,
            SnapshotError::Failed(_) => Exit::Failed,
        };
        Self::new(exit, error.to_string())
    }
}

/// Returns the organization that a subcommand requires. clap can't make a global option required.
pub fn required_org(org: Option<&str>) -> Result<&str, Failure> {
    org.ok_or_else(|| Failure::new(Exit::Usage, "specify an organization: --org ORG"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_failure_has_the_exit_code_of_its_kind() {
        let problem = |status, code: &str| {
            exit_of(&Error::Problem { status, code: code.into(), detail: String::new() })
        };
        assert_eq!(problem(404, "not_found"), Exit::NotFound);
        assert_eq!(problem(409, "already_exists"), Exit::Rejected);
        assert_eq!(problem(401, "unauthenticated"), Exit::Forbidden);
        assert_eq!(problem(429, "quota_exceeded"), Exit::Unavailable);
        assert_eq!(problem(503, "unknown_outcome"), Exit::UnknownOutcome);
        assert_eq!(problem(500, "internal"), Exit::Failed);
        let unreachable = Error::Unreachable { urls: String::new(), reason: String::new() };
        assert_eq!(exit_of(&unreachable), Exit::Unavailable);
    }

    #[test]
    fn organization_is_required() {
        assert_eq!(required_org(None).unwrap_err().exit, Exit::Usage);
        assert_eq!(required_org(Some("acme")).unwrap(), "acme");
    }
}
