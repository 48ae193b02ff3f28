//! The `scaling` suite: every listing, query, export and job whose cost grows with the data, at two sizes.
//!
//! ```text
//!   a cluster with 10,000 documents  ─► reads ─► jobs ─┬─► the cost of ten times the data
//!   a cluster with 100,000 documents ─► reads ─► jobs ─┘   and the cost compared with an export
//! ```
//!
//! * [`data`] fills a cluster. * [`site`] times commands and requests. * [`reads`], [`jobs`]: the rows.

mod data;
mod jobs;
mod reads;
mod site;

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::ensure;
use peat_gateway_cli::tool::write;
use serde_json::{Value, json};

use super::BenchArguments;
use site::{Cost, Site};

/// The numbers of documents in a full run and in a quick run. Other data is in proportion.
const SIZES: [usize; 2] = [10_000, 100_000];
const QUICK_SIZES: [usize; 2] = [100, 200];
/// The target for how much more ten times the data may cost.
const GROWTH_MAX: f64 = 13.0;
/// The rows that may cost only a multiple of another row at the larger size.
const COMPARISONS: [(&str, f64, &str); 12] = [
    ("documents/list", 3.0, "documents/export/csv"),
    ("documents/list/newest", 3.0, "documents/export/csv"),
    ("documents/query", 3.0, "documents/export/csv"),
    ("documents/query/sorted", 3.0, "documents/export/sorted"),
    ("documents/query/descending", 3.0, "documents/export/sorted"),
    ("documents/query/past", 3.0, "documents/export/past"),
    ("track/list", 3.0, "track/export/csv"),
    ("file/snapshot", 3.0, "documents/export/csv"),
    ("file/backfill", 3.0, "documents/export/csv"),
    ("postgres/verify", 3.0, "documents/export/csv"),
    ("postgres/backfill", 5.0, "postgres/psql"),
    ("postgres/snapshot", 5.0, "postgres/psql"),
];

/// The cost of each row that has been measured, in order.
type Costs = Vec<(&'static str, Cost)>;

/// Measures and prints all rows.
///
/// # Errors
/// A node or a command fails, a result is incomplete, or the results can't be written.
pub(super) async fn run(arguments: &BenchArguments) -> anyhow::Result<()> {
    let mut failures = Vec::new();
    let measure = async |directory: &Path| {
        let [few, many] = if arguments.quick { QUICK_SIZES } else { SIZES };
        let small = measure_size(arguments, directory, few, &mut failures).await?;
        let large = measure_size(arguments, directory, many, &mut failures).await?;
        rows(&small, &large)
    };
    arguments.run_suite("scaling", measure).await?;
    ensure!(failures.is_empty(), "could not measure these rows:\n{}", failures.join("\n"));
    Ok(())
}

async fn measure_size(
    arguments: &BenchArguments,
    directory: &Path,
    documents: usize,
    failures: &mut Vec<String>,
) -> anyhow::Result<Costs> {
    eprintln!("filling a cluster with {documents} documents");
    let mut site = Site::new(arguments, data::fill(directory, documents).await?, directory).await?;
    reads::measure(&mut site, documents).await?;
    Box::pin(jobs::measure(&mut site, documents)).await?;
    failures.append(&mut site.failures);
    Ok(site.costs)
}

fn rows(small: &Costs, large: &Costs) -> anyhow::Result<Vec<Value>> {
    let by_name = BTreeMap::from_iter(large.iter().copied());
    write(&format!(
        "{:<34} {:>9} {:>9} {:>7} {:>9}\n",
        "ROW", "SMALL MS", "LARGE MS", "GROWTH", "CPU MS"
    ))?;
    let mut rows = Vec::new();
    for (name, small) in small {
        let Some(large) = by_name.get(name) else { continue };
        let growth = large.ms / small.ms;
        let mut row = json!({
            "name": format!("scaling/{name}"), "unit": "ms", "ours": large.ms, "theirs": small.ms,
            "ratio": growth, "target": GROWTH_MAX, "nodes_cpu_ms": large.cpu_ms,
        });
        let mut is_met = growth <= GROWTH_MAX;
        let mut remark = String::new();
        if let Some((_, target, other)) = COMPARISONS.iter().find(|(own, ..)| own == name)
            && let Some(baseline) = by_name.get(other)
        {
            let ratio = large.ms / baseline.ms;
            row["compared"] = json!({ "with": other, "ratio": ratio, "target": target });
            is_met &= ratio <= *target;
            remark = format!("  {ratio:.1}x {other}");
        }
        row["met"] = is_met.into();
        write(&format!(
            "{name:<34} {:>9.0} {:>9.0} {growth:>6.1}x {:>9.0}{remark}{}\n",
            small.ms,
            large.ms,
            large.cpu_ms,
            if is_met { "" } else { "  MISSED" }
        ))?;
        rows.push(row);
    }
    Ok(rows)
}
