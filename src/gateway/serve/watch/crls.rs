//! Maintains this node's CRLs, and publishes their state in its metrics and `/health`. `/health` is public, so it
//! names no organization.

use std::collections::BTreeMap;

use peat_gateway_control::providers::ProviderCrls;
use peat_gateway_host::metrics::{Series, catalog, register};
use peat_gateway_host::problems::{Diagnosis, ProblemKind};

use super::Context;

/// The values of a CRL's gauges: whether it is usable, its `nextUpdate`, and its number of entries.
type Values = [u64; 3];

/// Runs for as long as it is polled.
pub(super) async fn watch(Context { providers, registry, problems, .. }: Context) {
    let mut gauges = [catalog::CRL_OK, catalog::CRL_NEXT_UPDATE, catalog::CRL_ENTRIES]
        .map(|metric| Series::register(&registry, &metric));
    let disk = register(&registry, catalog::CRL_DISK.int_gauge_vec());
    let maintenance = providers.clone().maintain_crls(move |states| {
        let shown = series(states);
        for (position, gauge) in gauges.iter_mut().enumerate() {
            gauge.replace(shown.iter().map(|(labels, values)| (labels.clone(), values[position])));
        }
        disk.with_label_values::<&str>(&[]).set(providers.crl_disk_bytes().cast_signed());
        let failing = shown.values().filter(|[ok, ..]| *ok == 0).count();
        let problem = Diagnosis::new(
            format!("{failing} of this node's certificate revocation lists are missing or out of date, so smart \
                 cards may be rejected"),
            "the metric peat_crl_ok names the providers, and `idp check` shows the causes",
        );
problems.diagnose(ProblemKind::CRLS, (failing > 0).then_some(problem));
    });
    Box::pin(maintenance).await;
}

fn series(states: Vec<ProviderCrls>) -> BTreeMap<[String; 3], Values> {
    let mut series = BTreeMap::<_, Values>::new();
    for (provider, statuses) in states {
        let org = provider.org.as_ref().map_or("", |org| org.as_str());
        let labels = |crl: String| [org.to_owned(), provider.id.clone(), crl];
        let Ok(statuses) = statuses else {
            series.insert(labels(String::new()), [0; 3]);
            continue;
        };
        for status in statuses {
            let next_update_s = status.next_update_at.unwrap_or(0) / 1000;
            let values = [status.ok.into(), next_update_s, status.entries.unwrap_or(0)];
            let crl = match (status.source.contains("://"), status.issuer) {
                (false, Some(issuer)) => format!("{} {issuer}", status.source),
                _ => status.source,
            };
            // The partitions of a stored CRL share their labels, and the worst one is shown.
            let worst = series.entry(labels(crl)).or_insert(values);
            *worst = values.min(*worst);
        }
    }
    series
}
