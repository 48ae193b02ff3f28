//! The recovery log.

use std::path::PathBuf;

use peat_gateway_host::internal::kinds;
use peat_gateway_host::problems::ProblemRegistry;

use crate::backups::recovery_log::{Purpose, RecoveryLog};
use crate::{Error, Kind, Service};

#[doc(hidden)]
impl RecoveryLog {
    pub fn new(service: &Service, destination: Option<PathBuf>) -> Self {
        service.restore.open_recovery_log(destination)
    }

    pub async fn catch_up(&self, problems: &ProblemRegistry) -> bool {
        let failure = self.replay().await.err().map(|error| error.to_string());
        let has_failed = failure.is_some();
        problems.report(kinds::RECOVERY_LOG, failure);
        has_failed
    }

    pub async fn replay(&self) -> Result<(), Error> {
        match self.replayer().run_once(Purpose::Follow).await?.failure {
            Some(failure) => {
                Err(Error::new(Kind::Conflict, "release_blocked", failure.to_string()))
            }
            None => Ok(()),
        }
    }

    pub async fn run(self, problems: ProblemRegistry) {
        self.follow(problems, None).await;
    }
}
