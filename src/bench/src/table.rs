//! Prints every figure of a run, with its targets, as a Markdown table.

use super::report::{OURS, Outcome, Run, Side, Spread};

/// Prints the table.
#[expect(clippy::print_stdout, reason = "the table is the command's output")]
pub(super) fn print(run: &Run) {
    println!("{}", markdown(run));
}

fn markdown(run: &Run) -> String {
    let mut text = String::new();
    let commit = run.commit.as_deref().unwrap_or("unknown");
    let baselines =
        if run.opponents.is_empty() { "no baseline".to_owned() } else { run.opponents.join(", ") };
    let quick = if run.quick { " Quick run: the numbers are not meaningful." } else { "" };
    text.push_str(&format!(
        "Commit `{commit}` compared with {baselines}; {} rounds of {} s; {}.{quick}\n\n",
        run.rounds,
        run.seconds,
        run.machine.describe()
    ));
    text.push_str("| benchmark | peat-gateway | baseline | ratio | target | met |\n");
    text.push_str("|---|---|---|---|---|---|\n");
    for row in &run.rows {
        text.push_str(&format!(
            "| {} (`{}`), {} | {} | {} | {} | {} | {} |\n",
            row.about,
            row.name,
            row.unit,
            row.sides.iter().find(|side| side.name == OURS).map_or_else(|| "–".to_owned(), numbers),
            others(row),
            ratios(row),
            row.target.as_deref().unwrap_or("–"),
            verdict(row),
        ));
    }
    text.push_str(
        "\nValues: median (min–max); latency p50 / p99 in ms; `cpu`: CPU time per request, all servers / \
         load generator. Ratios are per round: median (min–max). The baseline used for the ratio is in bold.\n",
    );
    for row in run.rows.iter().filter(|row| !row.notes.is_empty()) {
        text.push_str(&format!("\n`{}`: {}.\n", row.name, row.notes.join("; ")));
    }
    for failure in &run.failures {
        text.push_str(&format!("\nFailed: {}.\n", failure.replace('\n', " ")));
    }
    text
}

fn numbers(side: &Side) -> String {
    let Some(Spread { median, min, max }) = side.spread() else {
        return "–".to_owned();
    };
    let mut text = number(median);
    if side.values.len() > 1 {
        text.push_str(&format!(" ({}–{})", number(min), number(max)));
    }
    if let Some(p50) = side.latency_p50_ms
        && let Some(p99) = side.latency_p99_ms
    {
        text.push_str(&format!("; {p50:.1} / {p99:.1}"));
    } else if let Some(p99) = side.p99.filter(|p99| *p99 < max) {
        text.push_str(&format!("; p99 {}", number(p99)));
    }
    if let Some(cpu) = side.cpu {
        text.push_str(&format!("; cpu {:.0} / {:.1} µs", cpu.servers_us, cpu.load_us));
    }
    if side.failed > 0 {
        text.push_str(&format!("; {} failed", side.failed));
    }
    text
}

fn others(row: &Outcome) -> String {
    let mut all: Vec<String> = row
        .sides
        .iter()
        .filter(|side| side.name != OURS)
        .map(|side| {
            let counts = row.opponent.as_ref() == Some(&side.name) && row.sides.len() > 2;
            let name = if counts { format!("**{}**", side.name) } else { side.name.clone() };
            format!("{name}: {}", numbers(side))
        })
        .collect();
    all.extend(row.missing.iter().map(|name| format!("{name} is not installed")));
    if all.is_empty() { "–".to_owned() } else { all.join("<br>") }
}

fn ratios(row: &Outcome) -> String {
    let Some(ratio) = row.ratio else { return "–".to_owned() };
    let range = match (row.ratio_min, row.ratio_max) {
        (Some(min), Some(max)) if min < max => format!(" ({min:.2}–{max:.2})"),
        _ => String::new(),
    };
    let p99 = row.latency_ratio.map(|p99| format!("; p99 {p99:.2}×")).unwrap_or_default();
    format!("{ratio:.2}×{range}{p99}")
}

fn verdict(row: &Outcome) -> String {
    match row.met {
        None => "–".to_owned(),
        Some(true) => "yes".to_owned(),
        Some(false) => {
            let failed: Vec<_> = row
                .checks
                .iter()
                .filter(|check| !check.met)
                .map(|check| match check.value {
                    Some(value) => format!("{}: {}", check.what, number(value)),
                    None => format!("{}: not measured", check.what),
                })
                .collect();
            format!("**no** {}", failed.join(", "))
        }
    }
}

/// Formats a number with two decimals below 100, and otherwise as an integer with thousands separators.
pub(super) fn number(value: f64) -> String {
    if !value.is_finite() {
        return "–".to_owned();
    }
    if value.abs() < 100.0 {
        return format!("{value:.2}");
    }
    let digits = format!("{value:.0}");
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_numbers_have_thousands_separators() {
        assert_eq!(number(1234567.4), "1,234,567");
        assert_eq!(number(999.6), "1,000");
        assert_eq!(number(1.234), "1.23");
    }
}
