//! Leader tasks for jobs and the audit log.

use std::time::Duration;

use peat_gateway_cdc::sinks::NodeSettings;
use peat_gateway_config::Config;
use peat_gateway_control::Service;
use peat_gateway_control::notices::Notices;
use peat_gateway_leader::LeaderWork;

use super::{held, sink_settings};

/// The handles and settings that the job and audit log leader tasks need.
#[derive(Clone)]
pub(super) struct LeaderTasks {
    service: Service,
    notices: Notices,
    sinks: NodeSettings,
    checkpoint_interval: Duration,
}

impl LeaderTasks {
    pub(super) fn new(config: &Config, service: &Service, notices: &Notices) -> Self {
        Self {
            service: service.clone(),
            notices: notices.clone(),
            sinks: sink_settings(config),
            checkpoint_interval: Duration::from_secs(config.gateway.audit_checkpoint_interval_s),
        }
    }

    /// Runs until this node loses leadership.
    pub(super) async fn run(self, work: LeaderWork) {
        let Self { service, notices, sinks, checkpoint_interval } = self;
        let audit = async {
            // A restored cluster may be a drill. Its chains fork from the real ones and must not reach the SIEM.
            if held::released(&work.handle, &notices, &work.shutdown).await {
                tokio::join!(
                    work.shutdown
                        .run_until_cancelled(service.checkpoints.run_schedule(checkpoint_interval)),
                    service.audit_forwarding.clone().run(work.clone(), sinks, notices.clone()),
                );
            }
        };
        tokio::join!(
            Box::pin(audit),
            Box::pin(work.shutdown.run_until_cancelled(service.jobs.run(&work)))
        );
    }
}
