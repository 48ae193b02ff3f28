//! The ingress's metrics and its problems in `/health`, which is public and names no organization or server.

use std::time::{Duration, Instant};

use crate::organizations::ingress::connection_problem;
use peat_gateway_cluster::Handle;
use peat_gateway_host::metrics::{catalog, register};
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, ProblemKind, ProblemRegistry};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::{ReadError, Reader, Space, query};
use prometheus::{IntCounterVec, IntGauge, IntGaugeVec, Registry};

/// Interval between reads of the replicated state.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long a new leader may take to connect before `/health` reports that it hasn't.
const CONNECT_GRACE: Duration = Duration::from_secs(2);

/// All metrics of the ingress. Clones share the same series.
#[derive(Clone)]
pub(super) struct Metrics {
    up: IntGauge,
    dead_letters: IntGaugeVec,
    degraded: IntGaugeVec,
    pub(super) pending: IntGaugeVec,
    pub(super) commands: IntCounterVec,
}

/// What every node knows from the replicated state.
struct Summary {
    is_up: bool,
    organizations: Vec<OrganizationSummary>,
}

struct OrganizationSummary {
    org: OrgId,
    dead_letters: usize,
    has_problem: bool,
}

impl Metrics {
    pub(super) fn register(registry: &Registry) -> Self {
        Self {
            up: register(registry, catalog::INGRESS_UP.int_gauge()),
            dead_letters: register(registry, catalog::INGRESS_DEAD_LETTERS.int_gauge_vec()),
            degraded: register(registry, catalog::INGRESS_DEGRADED.int_gauge_vec()),
            pending: register(registry, catalog::INGRESS_PENDING.int_gauge_vec()),
            commands: register(registry, catalog::INGRESS_COMMANDS.int_counter_vec()),
        }
    }

    pub(super) async fn monitor(self, handle: Handle, problems: ProblemRegistry) {
        let mut seen = None;
        let mut down_since = None;
        let mut known: Vec<OrgId> = Vec::new();
        let refresh = async move || {
            let applied = Some(handle.changes().borrow().applied);
            if seen == applied && down_since.is_none() {
                return Ok(());
            }
            let Summary { is_up, organizations } = handle.query_local(summarize).await?;
            seen = applied;
            self.up.set(is_up.into());
            down_since = (!is_up).then(|| down_since.unwrap_or_else(Instant::now));
            let is_down = down_since.is_some_and(|since: Instant| since.elapsed() >= CONNECT_GRACE);
            let advice = "`peat-gateway ingress status --org ORG` shows the cause";
            let down = Diagnosis::new("the leader is not consuming commands from NATS", advice);
            problems.diagnose(ProblemKind::INGRESS, is_down.then_some(down));
            let current: Vec<OrgId> = organizations.iter().map(|one| one.org.clone()).collect();
            for deleted in known.iter().filter(|org| current.binary_search(org).is_err()) {
                drop(self.dead_letters.remove_label_values(&[deleted.as_str()]));
                drop(self.degraded.remove_label_values(&[deleted.as_str()]));
            }
            known = current;
            let mut dead_letters = 0;
            let mut degraded = 0;
            for OrganizationSummary { org, dead_letters: count, has_problem } in organizations {
                let labels = [org.as_str()];
                self.dead_letters
                    .with_label_values(&labels)
                    .set(i64::try_from(count).unwrap_or(i64::MAX));
                self.degraded.with_label_values(&labels).set(has_problem.into());
                dead_letters += count;
                degraded += usize::from(has_problem);
            }
            let late = format!(
                "the commands of {degraded} organization(s) are late or can't be consumed (the metric \
                 `peat_ingress_degraded` names them)"
            );
            let late = Diagnosis::new(late, advice);
            problems.diagnose(ProblemKind::INGRESS_DEGRADED, (degraded > 0).then_some(late));
            let failed = Diagnosis::new(
                format!(
                    "{dead_letters} command(s) failed (the metric `peat_ingress_dead_letters` names the organizations)"
                ),
                "replay or discard them with `peat-gateway ingress`",
            );
            problems
                .diagnose(ProblemKind::INGRESS_DEAD_LETTERS, (dead_letters > 0).then_some(failed));
            Ok(())
        };
        Periodic::new("read the state of the ingress", INTERVAL).run(refresh).await;
    }
}

fn summarize(reader: &dyn Reader) -> Result<Summary, ReadError> {
    let mut organizations = Vec::new();
    for organization in query::organizations(reader, None, usize::MAX)? {
        let org = Some(&organization.org_id);
        let dead_letters = query::count_ingress_commands(reader, Space::IngressDeadLetter, org)?;
        let has_problem = query::ingress_health(reader, org)?.is_some();
        organizations.push(OrganizationSummary {
            org: organization.org_id,
            dead_letters,
            has_problem,
        });
    }
    Ok(Summary { is_up: connection_problem(reader)?.is_none(), organizations })
}
