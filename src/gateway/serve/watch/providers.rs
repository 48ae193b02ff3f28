//! Probes the enabled identity providers from this node, and publishes the results in its metrics and `/health`.
//! `/health` is public, so it names only the platform's providers, which the sign-in page lists too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use peat_gateway_control::Error;
use peat_gateway_control::providers::{Cause, Failure, Providers};
use peat_gateway_host::metrics::{catalog, register};
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, ProblemKind, ProblemRegistry};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::Provider;
use peat_gateway_state::{ReadError, Reader, query};
use prometheus::IntGaugeVec;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Context;

/// Interval between scans for providers that are new, changed or due.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// Number of provider records that a scan reads in one step.
const SCAN_PAGE: usize = 64;
/// Interval between the probes of one of the platform's providers.
const PLATFORM_INTERVAL: Duration = Duration::from_secs(10);
/// Interval between the probes of an organization's provider.
const ORGANIZATION_INTERVAL: Duration = Duration::from_secs(30);
/// Delay before the first retry. It doubles with each failure, up to the provider's interval.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// Number of consecutive failures after which a provider is reported, so that one lost connection isn't.
const FAILURES_MIN: u32 = 2;
/// Maximum number of probes in flight. Further providers of organizations wait, and the platform's never do.
const IN_FLIGHT_MAX: usize = 32;

/// What this node knows about one provider.
struct Probed {
    revision: u64,
    /// When to probe next; `None` while a probe is in flight.
    due: Option<Instant>,
    failures: u32,
    /// `None` until the first success or reported failure. It outlasts a change of the provider until the next
    /// result.
    result: Option<Result<(), Cause>>,
}

impl Probed {
    fn record(&mut self, name: &ScopedId, result: Result<(), Failure<Error>>) {
        let interval = if name.org.is_some() { ORGANIZATION_INTERVAL } else { PLATFORM_INTERVAL };
        let Err(Failure { cause, error, .. }) = result else {
            if let Some(Err(_)) = self.result.replace(Ok(())) {
                tracing::info!(provider = %name, "identity provider is available again");
            }
            self.failures = 0;
            self.due = Some(Instant::now() + interval);
            return;
        };
        let delay = RETRY_DELAY.saturating_mul(2_u32.saturating_pow(self.failures));
        self.due = Some(Instant::now() + delay.min(interval));
        self.failures = self.failures.saturating_add(1);
        let failed = Some(Err(cause));
        if self.failures >= FAILURES_MIN && std::mem::replace(&mut self.result, failed) != failed {
            tracing::warn!(provider = %name, %error, "identity provider failed its health probe");
        }
    }
}

type Known = BTreeMap<ScopedId, Probed>;

/// The results of all probes, and where they are published.
struct Results {
    known: Known,
    up: IntGaugeVec,
    failing: IntGaugeVec,
    problems: ProblemRegistry,
}

impl Results {
    fn publish(&self) {
        let failures =
            self.known.iter().filter_map(|(name, probed)| Some((name, probed.result?.err()?)));
        let failures: Vec<_> = failures.collect();
        let count = failures.len().try_into().unwrap_or(i64::MAX);
        self.failing.with_label_values::<&str>(&[]).set(count);
        self.problems.diagnose(ProblemKind::IDENTITY_PROVIDERS, problem(&failures));
    }
}

/// Runs for as long as it is polled.
pub(super) async fn watch(Context { providers, registry, problems, handle, .. }: Context) {
    let results = Arc::new(Mutex::new(Results {
        known: Known::new(),
        up: register(&registry, catalog::IDP_UP.int_gauge_vec()),
        failing: register(&registry, catalog::IDPS_FAILING.int_gauge_vec()),
        problems,
    }));
    // Probes outlive the scan that starts them, so that a slow provider doesn't delay the others.
    let mut in_flight = JoinSet::new();
    let scan = async move || {
        let records = handle.query_local(read).await?;
        while in_flight.try_join_next().is_some() {}
        let current = &mut *results.lock().unwrap_or_else(PoisonError::into_inner);
        let names: BTreeSet<_> = records.iter().map(|record| &record.name).collect();
        for (gone, _) in current.known.extract_if(.., |name, _| !names.contains(name)) {
            current.up.remove_label_values(&labels(&gone)).ok();
        }
        for record in take_due(&mut current.known, records, in_flight.len()) {
            in_flight.spawn(probe(providers.clone(), record, results.clone()));
        }
        current.publish();
        Ok(())
    };
    Periodic::new("list the identity providers to probe", SCAN_INTERVAL).run(scan).await;
}

async fn probe(providers: Providers, record: Provider, results: Arc<Mutex<Results>>) {
    let name = record.name.clone();
    let revision = record.stamp.revision;
    let result = Box::pin(providers.health(record)).await;
    let results = &mut *results.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(probed) = results.known.get_mut(&name).filter(|probed| probed.revision == revision)
    {
        probed.record(&name, result);
        if let Some(result) = probed.result {
            results.up.with_label_values(&labels(&name)).set(result.is_ok().into());
        }
        results.publish();
    }
}

fn labels(name: &ScopedId) -> [&str; 2] {
    [name.org.as_ref().map_or("", |org| org.as_str()), &name.id]
}

/// Returns the enabled providers that have a server to probe. `crls` covers certificate providers.
fn read(view: &dyn Reader) -> Result<Vec<Provider>, ReadError> {
    let mut found = Vec::new();
    let mut after = None;
    loop {
        let page = query::all_providers(view, after.as_ref(), SCAN_PAGE)?;
        let Some(last) = page.last() else { return Ok(found) };
        after = Some(last.name.clone());
        // Searching the JSON avoids parsing every provider's settings in every scan.
        found.extend(page.into_iter().filter(|record| {
            let has = |field| record.settings.contains(field);
            record.enabled && (has(r#""issuer_url":""#) || has(r#""metadata_url":""#))
        }));
    }
}

/// Returns the providers to probe now, longest overdue first, and marks them as in flight.
fn take_due(known: &mut Known, records: Vec<Provider>, mut in_flight: usize) -> Vec<Provider> {
    let now = Instant::now();
    let mut waiting = Vec::new();
    for record in records {
        let revision = record.stamp.revision;
        let due = Some(now);
        let new = Probed { revision, due, failures: 0, result: None };
        let probed = known.entry(record.name.clone()).or_insert(new);
        if probed.revision != revision {
            *probed = Probed { revision, due, failures: 0, result: probed.result };
        }
        waiting.extend(probed.due.filter(|due| *due <= now).map(|due| (due, record)));
    }
    waiting.sort_by_key(|(due, _)| *due);
    let admitted = waiting.into_iter().map(|(_, record)| record).filter(|record| {
        let is_admitted = in_flight < IN_FLIGHT_MAX || record.name.org.is_none();
        if let Some(probed) = known.get_mut(&record.name).filter(|_| is_admitted) {
            probed.due = None;
            in_flight += 1;
        }
        is_admitted
    });
    admitted.collect()
}

/// Describes the failing providers; `None` if there are none.
fn problem(failures: &[(&ScopedId, Cause)]) -> Option<Diagnosis> {
    let mut parts = Vec::new();
    let mut counts = BTreeMap::<Cause, usize>::new();
    for (name, cause) in failures {
        match name.org {
            Some(_) => *counts.entry(*cause).or_default() += 1,
            None => parts.push(format!("{} ({cause})", name.id)),
        }
    }
    parts.extend(
        counts
            .iter()
            .map(|(cause, count)| format!("{count} of the organizations' providers ({cause})")),
    );
    (!parts.is_empty()).then(|| {
        let cause = format!("sign-in and enrollment may fail with {}", parts.join(", "));
        let remedy = "`peat-gateway idp check` shows the cause, and the log and the metric \
                      peat_idp_up name the providers";
        Diagnosis::new(cause, remedy)
    })
}

#[cfg(test)]
mod tests {
    use peat_gateway_control::Kind;

    use super::*;

    #[test]
    fn healthy_provider_is_probed_again_and_reported_after_two_failures() {
        let name = ScopedId { org: None, id: "sso".to_owned() };
        let mut probed = Probed { revision: 1, due: None, failures: 0, result: None };
        let error = || Error::new(Kind::Unavailable, "provider_unavailable", "timed out");
        let down = || Failure::new(Cause::Unreachable, error());
        let is_due_in_time = |probed: &Probed| {
            probed.due.is_some_and(|due| due <= Instant::now() + PLATFORM_INTERVAL)
        };
        for result in [Ok(()), Err(down()), Ok(()), Err(down())] {
            probed.record(&name, result);
            assert!(probed.result == Some(Ok(())) && is_due_in_time(&probed));
        }
        for _ in 0..40 {
            probed.record(&name, Err(down()));
            assert!(probed.result == Some(Err(Cause::Unreachable)) && is_due_in_time(&probed));
        }
    }
}
