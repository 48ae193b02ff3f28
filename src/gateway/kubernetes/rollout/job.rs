//! `peat-gateway repair-rollout`: gives a cluster that is down the template that was just deployed (ADR 0039).
//!
//! The controller updates one pod and waits until it is ready, which it never is without a quorum. The chart runs this
//! command in a Job with each deployment that may be a repair, so that it also works if no node runs.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use peat_gateway_cli::{Exit, Failure, output};
use serde_json::json;

use super::super::StatefulSet;
use super::super::client::{Client, JOB, STATEFUL_SET};
use super::super::error::{ReconcileError, Remedy as _};
use super::INTERVAL;
use super::decide::{Progress, Repair, Step, Workload};
use super::objects::{Pod, Rollout};

/// Maximum time for failing pods to disappear after the repair. After that, the deployment's tool reports them.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The arguments of `repair-rollout`.
#[derive(Args, Debug)]
pub(crate) struct Arguments {
    /// Name of the StatefulSet
    #[arg(long, value_name = "NAME")]
    stateful_set: String,
    /// A suspended Job to resume once no pod is failing
    #[arg(long, value_name = "NAME")]
    resume_job: Option<String>,
    /// URL of the Kubernetes API
    #[arg(long, value_name = "URL")]
    kubernetes_url: reqwest::Url,
    /// Directory with the service account's files: namespace, ca.crt and token
    #[arg(
        long,
        value_name = "DIR",
        default_value = "/var/run/secrets/kubernetes.io/serviceaccount",
        value_parser = peat_gateway_config::path_argument()
    )]
    kubernetes_account_dir: PathBuf,
    /// How long to try; the default is within Helm's default timeout
    #[arg(long, value_name = "SECONDS", default_value_t = 240)]
    #[arg(value_parser = peat_gateway_config::duration::seconds_within(0..=86_400))]
    timeout_secs: u64,
}

/// Removes `--version` before this command.
///
/// The chart passes it because a release may pin an image that lacks the command. That image then prints its version
/// and succeeds, instead of failing every deployment.
pub(crate) fn without_fallback(mut line: Vec<OsString>) -> Vec<OsString> {
    if matches!(line.as_slice(), [_, flag, command, ..] if flag == "--version" && command == "repair-rollout")
    {
        line.remove(1);
    }
    line
}

/// Runs the command, and prints each change that it makes.
///
/// # Errors
/// The API stays unavailable, or the cluster is still down with outdated pods at the timeout.
pub(crate) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let client = Client::new(arguments.kubernetes_url.as_str(), &arguments.kubernetes_account_dir)
        .map_err(|error| Failure::new(Exit::Configuration, error.describe()))?;
    let set = StatefulSet::new(client, arguments.stateful_set, String::new());
    let repaired = set.repair(Instant::now() + Duration::from_secs(arguments.timeout_secs)).await;
    let Some(job) = arguments.resume_job else { return repaired };
    if repaired.is_ok() {
        set.wait_until_no_pod_fails().await;
    }
    let resumed = set.client.patch(JOB, &job, json!({ "spec": { "suspend": false } })).await;
    repaired?;
    resumed.map_err(|error| failure(&error.into()))
}

fn failure(error: &ReconcileError) -> Failure {
    Failure::new(Exit::Failed, error.describe())
}

/// The result of one pass.
enum Pass {
    Done,
    Continues { report: String, is_serving: bool },
}

impl StatefulSet {
    async fn repair(&self, deadline: Instant) -> Result<(), Failure> {
        let mut repair = Repair::default();
        loop {
            let at_timeout = match self.repair_once(&mut repair).await {
                Ok(Pass::Done) => return Ok(output::write("no pod is left to repair\n")?),
                Ok(Pass::Continues { report, is_serving }) => {
                    output::write(&report)?;
                    if is_serving { Ok(()) } else { Err(self.still_down()) }
                }
                // A new Role or network policy can take a moment to apply. The quorum may have been back meanwhile.
                Err(error) => {
                    repair = Repair::default();
                    Err(failure(&error))
                }
            };
            if Instant::now() >= deadline {
                return at_timeout;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    async fn repair_once(&self, repair: &mut Repair) -> Result<Pass, ReconcileError> {
        let workload = self.workload().await?;
        let report = match repair.advance(&workload, Instant::now()) {
            Progress::Done => return Ok(Pass::Done),
            Progress::Wait => String::new(),
            Progress::Take(step) => {
                self.take_step(&workload.rollout, &step).await?;
                describe(&step)
            }
        };
        Ok(Pass::Continues { report, is_serving: workload.is_serving() })
    }

    /// Helm 4 fails on the first failing pod that it sees once the suspended Job runs, even one about to be replaced.
    async fn wait_until_no_pod_fails(&self) {
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        let is_settled = |workload: Workload| !workload.pods.iter().any(Pod::is_failing);
        while !self.workload().await.is_ok_and(is_settled) && Instant::now() < deadline {
            tokio::time::sleep(INTERVAL).await;
        }
    }

    async fn workload(&self) -> Result<Workload, ReconcileError> {
        let set = self.client.get(STATEFUL_SET, &self.name).await?;
        let rollout = Rollout::parse(&set);
        let pods = self.read_pods(&self.pods_of(&set)?, &rollout).await?;
        let has_had_quorum = self.recorded_cluster().await?.is_some();
        Ok(Workload { rollout, pods, has_had_quorum })
    }

    fn still_down(&self) -> Failure {
        let message = format!(
            "could not repair the StatefulSet {}: it has no quorum, and some pods still have an earlier template; check \
             the logs and events of the updated pods and deploy a correction, or see \
             docs/operations/rollouts.md#force-a-rollout",
            self.name
        );
        Failure::new(Exit::Failed, message)
    }
}

fn describe(step: &Step<'_>) -> String {
    match step {
        Step::Resume => "resumed rollouts\n".to_owned(),
        Step::PromoteRevision => {
            "selected the new template for pods below the partition\n".to_owned()
        }
        Step::Delete(pods) => pods.iter().map(|pod| format!("replaced {}\n", pod.name)).collect(),
    }
}
