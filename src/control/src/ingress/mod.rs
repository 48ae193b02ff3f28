//! Control-plane commands over NATS. The leader consumes them and calls the service layer, as the API does.
//!
//! ```text
//!   {org}.{app}.ctl.{kind} ─► stream ─► reader ─► replicated queue ─► executor ─► {org}._org.result.{kind}
//!   {org}.{app}.req.{kind} ─► relay ──────┘▲             ▲               │        and the reply subject
//!                                          │             └── replay ── dead letters
//!                              supervisor: connection, subjects, one worker per organization
//! ```
//!
//! A message is acknowledged once it is in the replicated queue, and the log entry that applies a command also
//! marks it as applied. Neither a redelivery nor a second leader can therefore repeat it (ADR 0057).

mod command;
mod consumer;
mod error;
mod executor;
mod metrics;
mod reader;
mod relay;
mod result;
mod stream;
mod subject;
mod supervisor;
mod unreadable;
mod worker;

use std::time::Duration;

use crate::Service;
use peat_gateway_cluster::Handle;
use peat_gateway_config as config;
use peat_gateway_host::causes::chain;
use peat_gateway_host::problems::ProblemRegistry;
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{IngressUpdate, ReportIngress};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::Role;
use peat_gateway_state::{Command, Outcome, ReadError, Reader};
use prometheus::Registry;

use error::Error;
use metrics::Metrics;

/// Delay before a failed connection or worker is started again.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// The configured ingress of one node. Cheap to clone.
#[derive(Clone)]
pub struct Ingress {
    url: config::IngressUrl,
    settings: config::Ingress,
    service: Service,
    metrics: Metrics,
}

impl Ingress {
    /// Enables the ingress in the service layer and registers its metrics. Returns `None` if no server is
    /// configured.
    pub fn new(settings: &config::Ingress, service: &Service, registry: &Registry) -> Option<Self> {
        // The configuration has been validated.
        let url = config::IngressUrl::parse(settings.nats_url.as_ref()?).ok()?;
        service.ingress.enable(*Role::ALL.iter().find(|role| role.name() == settings.role)?);
        let metrics = Metrics::register(registry);
        Some(Self { url, settings: settings.clone(), service: service.clone(), metrics })
    }

    /// Keeps this node's `/health` and metrics up to date for as long as it is polled.
    pub async fn monitor(self, handle: Handle, problems: ProblemRegistry) {
        self.metrics.monitor(handle, problems).await;
    }

    /// Consumes commands until this node loses leadership.
    pub async fn run(self, work: LeaderWork) {
        let shutdown = work.shutdown.clone();
        let leader = Leader(work);
        let consume = async {
            loop {
                let problem = Box::pin(supervisor::run(&self, &leader)).await;
                if let Err(error) = supervisor::set_health(&leader, None, Some(problem)).await {
                    tracing::debug!(
                        error = chain(&error),
                        "failed to record the state of the ingress"
                    );
                }
                tokio::time::sleep(RESTART_DELAY).await;
            }
        };
        shutdown.run_until_cancelled(consume).await;
        self.metrics.pending.reset();
    }
}

/// The leader's access to the replicated state.
#[derive(Clone)]
struct Leader(LeaderWork);

impl Leader {
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn Reader) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, Error> {
        Ok(self.0.read(read).await?)
    }

    /// Commits an update, and returns once this node's state includes it.
    async fn report(&self, org: Option<&OrgId>, update: IngressUpdate) -> Result<(), Error> {
        let report = ReportIngress { fence: self.0.fence, org_id: org.cloned(), update };
        let committed = Box::pin(self.0.propose(Command::ReportIngress(report))).await?;
        if let Outcome::Rejected(rejection) = committed.outcome {
            return Err(Error::Rejected(rejection));
        }
        self.wait_for(committed.applied_index).await;
        Ok(())
    }

    /// Waits until this node's state includes a log index.
    async fn wait_for(&self, index: u64) {
        self.0.handle.wait_for_changes(|now| now.applied >= index).await;
    }
}
