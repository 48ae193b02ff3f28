//! Totals of per-organization metrics. They identify no tenant, so alerts work for a scraper without a token.

use peat_gateway_host::metrics::{Definition, catalog};
use prometheus::proto::MetricFamily;

/// A total, the gauge that it is computed from, and the function that adds a series' value to it.
type Total = (Definition, Definition, fn(f64, f64) -> f64);

const TOTALS: [Total; 4] = [
    (catalog::SINK_DEAD_LETTERS_ALL, catalog::SINK_DEAD_LETTERS, |sum, value| sum + value),
    (catalog::INGRESS_DEAD_LETTERS_ALL, catalog::INGRESS_DEAD_LETTERS, |sum, value| sum + value),
    (catalog::CDC_LAG_MAX, catalog::CDC_LAG_SECONDS, f64::max),
    (catalog::CRLS_FAILING, catalog::CRL_OK, |failing, ok| failing + 1.0 - ok),
];

/// Computes the totals from one scrape's metrics, so that they always agree with its series.
pub(super) fn totals(families: &[MetricFamily]) -> Vec<MetricFamily> {
    let compute = |(total, source, add): Total| {
        let family = families.iter().find(|family| family.name() == source.name);
        let series = family.map(MetricFamily::get_metric).unwrap_or_default();
        total.sample(series.iter().map(|one| one.get_gauge().get_value()).fold(0.0, add))
    };
    TOTALS.into_iter().flat_map(compute).collect()
}

#[cfg(test)]
mod tests {
    use prometheus::core::Collector;

    use super::*;

    #[test]
    fn totals_add_up_all_organizations_and_are_zero_without_series() {
        let mut families = Vec::new();
        for ((_, source, _), values) in
            TOTALS.into_iter().zip([[2, 3, 0], [1, 0, 0], [7, 9, 8], [0, 1, 0]])
        {
            let gauge = source.int_gauge_vec();
            for (org, value) in ["a", "b", "c"].into_iter().zip(values) {
                gauge.with_label_values(&vec![org; source.labels.len()]).set(value);
            }
            families.extend(gauge.collect());
        }
        let values = |families: &[MetricFamily]| -> Vec<f64> {
            totals(families).iter().map(|one| one.get_metric()[0].get_gauge().get_value()).collect()
        };
        assert_eq!(values(&families), [5.0, 1.0, 9.0, 2.0]);
        assert_eq!(values(&[]), [0.0; 4]);
    }
}
