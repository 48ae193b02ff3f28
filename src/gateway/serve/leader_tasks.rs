//! Leader tasks for jobs, the audit log, presence, notifiers and the NATS ingress.

use std::time::Duration;

use peat_gateway_cdc::sinks::NodeSettings;
use peat_gateway_cluster::Handle;
use peat_gateway_config::Config;
use peat_gateway_control::Service;
use peat_gateway_control::documents::expiry;
use peat_gateway_host::problems::ProblemRegistry;
use peat_gateway_leader::LeaderWork;
use prometheus::Registry;

use super::held;
use super::sinks::sink_settings;

#[cfg(feature = "nats")]
use peat_gateway_control::ingress::Ingress;

/// Has no values, because the configuration rejects the ingress in a build without NATS.
#[cfg(not(feature = "nats"))]
#[derive(Clone)]
enum Ingress {}

#[cfg(not(feature = "nats"))]
impl Ingress {
    fn new(_: &peat_gateway_config::Ingress, _: &Service, _: &Registry) -> Option<Self> {
        None
    }

    async fn monitor(self, _: Handle, _: ProblemRegistry) {}

    async fn run(self, _: LeaderWork) {}
}

/// The handles and settings that these leader tasks need.
#[derive(Clone)]
pub(super) struct LeaderTasks {
    service: Service,
    problems: ProblemRegistry,
    sinks: NodeSettings,
    checkpoint_interval: Duration,
    ingress: Option<Ingress>,
}

impl LeaderTasks {
    pub(super) fn new(
        config: &Config,
        handle: &Handle,
        service: &Service,
        problems: &ProblemRegistry,
        registry: &Registry,
    ) -> Self {
        Self {
            ingress: Ingress::new(&config.ingress, service, registry),
            service: service.clone(),
            problems: problems.clone(),
            sinks: sink_settings(config, handle),
            checkpoint_interval: Duration::from_secs(config.gateway.audit_checkpoint_interval_s),
        }
    }

    /// Reports the state of the ingress on this node, whether or not it is the leader.
    pub(super) async fn monitor(self, handle: Handle) {
        if let Some(ingress) = self.ingress {
            ingress.monitor(handle, self.problems).await;
        }
    }

    /// Runs until this node loses leadership.
    pub(super) async fn run(self, work: LeaderWork) {
        let Self { service, problems, sinks, ingress, checkpoint_interval } = self;
        let commands = async {
            if let Some(ingress) = ingress {
                Box::pin(ingress.run(work.clone())).await;
            }
        };
        let notifications = service.notifiers.clone().run(work.clone(), problems.clone());
        let audit = async {
            // A restored cluster may be a drill. Its chains fork from the real ones and must not reach the SIEM,
            // and it must neither take the real cluster's commands nor page its operators.
            if held::released(&work.handle, &problems, &work.shutdown).await {
                tokio::join!(
                    work.shutdown
                        .run_until_cancelled(service.checkpoints.run_schedule(checkpoint_interval)),
                    service.audit_forwarding.clone().run(work.clone(), sinks, problems.clone()),
                    peat_gateway_control::audit::cleanup::run(work.clone()),
                    work.shutdown.run_until_cancelled(Box::pin(
                        service.devices.clone().monitor(work.clone())
                    )),
                    work.shutdown.run_until_cancelled(Box::pin(expiry::run(work.clone()))),
                    work.shutdown.run_until_cancelled(Box::pin(notifications)),
                    commands,
                );
            }
        };
        tokio::join!(
            Box::pin(audit),
            Box::pin(peat_gateway_control::cluster::timekeeper::keep_time(work.clone())),
            Box::pin(peat_gateway_control::organizations::deletions::finish_deletions(
                work.clone()
            )),
            Box::pin(work.shutdown.run_until_cancelled(service.jobs.run(&work)))
        );
    }
}
