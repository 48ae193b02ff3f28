//! The self-contained HTML report of a run. It needs no server and no external scripts.

mod operations;
pub mod overview;
mod results;
mod statistics;
mod timeline;

use crate::check::{Finding, Problem, Verdict};
use crate::history::{Event, Payload};

pub use results::Results;
pub use statistics::{Fault, LeaderPeriod, Second, Statistics};

/// Maximum number of events shown in full for one problem.
const EVENTS_SHOWN_MAX: usize = 6;

/// Number of problems listed directly for each checker; the rest are collapsed.
const PROBLEMS_OPEN: usize = 3;

/// Renders the report.
#[must_use]
pub fn page(events: &[Event], results: &Results) -> String {
    let mut body = String::new();
    head(&mut body, results);
    problems(&mut body, events, results);
    section(&mut body, "Timeline", &timeline::draw(&results.figures, &marks(events, results)));
    section(&mut body, "Checkers", &findings(results));
    section(&mut body, "Faults", &faults(&results.figures));
    section(&mut body, "Reproducing this run", &again(results));
    format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width\">\
         <title>{} · pg-jepsen {} {}</title>\n<style>{}</style>\n<main>\n{body}</main></html>\n",
        word(results.verdict),
        results.settings.mode,
        results.settings.seed,
        include_str!("page.css"),
    )
}

/// Escapes text for HTML.
pub(crate) fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

/// Returns a verdict's name.
pub(crate) fn word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::True => "true",
        Verdict::Unknown => "unknown",
        Verdict::False => "false",
    }
}

fn section(body: &mut String, title: &str, content: &str) {
    body.push_str(&format!("<section><h2>{title}</h2>\n{content}</section>\n"));
}

fn head(body: &mut String, results: &Results) {
    let figures = &results.figures;
    let against = results.findings.iter().filter(|finding| finding.verdict == Verdict::False);
    let unsure = results.findings.iter().filter(|finding| finding.verdict == Verdict::Unknown);
    let names = |findings: Vec<&Finding>| {
        findings.iter().map(|finding| finding.checker.as_str()).collect::<Vec<_>>().join(", ")
    };
    let message = match results.verdict {
        Verdict::True => "All guarantees held.".to_owned(),
        Verdict::False => format!("A guarantee was violated: {}.", names(against.collect())),
        Verdict::Unknown => {
            format!("No violation found, but inconclusive: {}.", names(unsure.collect()))
        }
    };
    let settings = &results.settings;
    let mutant = settings.mutant.as_ref().map(|name| format!(" · injected bug <b>{name}</b>"));
    body.push_str(&format!(
        "<header class=\"{0}\"><h1>{0}</h1><p>{1}</p></header>\n<p class=\"facts\">{2} · seed <b>{3}</b> · \
         {4} nodes · {5:.0} s · {6}{7}</p>\n",
        word(results.verdict),
        escape(&message),
        settings.mode,
        settings.seed,
        settings.nodes,
        figures.length_s,
        results.machine.get("date").map_or("", String::as_str),
        mutant.unwrap_or_default(),
    ));
    let installed = figures.faults.iter().filter(|fault| fault.outcome == "installed").count();
    let longest = figures.faults.iter().map(|fault| fault.silence_ms).fold(0.0, f64::max);
    let tiles = [
        (installed.to_string(), "faults installed"),
        (figures.changes.to_string(), "changes acknowledged"),
        (format!("{:.1} %", figures.served_percent()), "of operations served"),
        (figures.unknown.to_string(), "unknown outcomes"),
        (format!("{:.1} s", longest / 1_000.0), "longest write outage"),
        (figures.delivered.to_string(), "events delivered"),
        (figures.repeated.to_string(), "duplicate deliveries"),
    ];
    body.push_str("<ul class=\"tiles\">");
    for (figure, what) in tiles {
        body.push_str(&format!("<li><b>{figure}</b>{what}</li>"));
    }
    body.push_str("</ul>\n");
}

/// Renders the violations and the events that show them. This section comes first.
fn problems(body: &mut String, events: &[Event], results: &Results) {
    let wrong: Vec<_> =
        results.findings.iter().filter(|finding| finding.verdict == Verdict::False).collect();
    if wrong.is_empty() {
        return;
    }
    let mut content = String::new();
    for (position, finding) in wrong.into_iter().enumerate() {
        let rest = finding.problems_total - finding.problems.len();
        let count = finding.problems_total;
        content.push_str(&format!("<h3>{} <small>{count} found</small></h3>", finding.checker));
        let (first, others) = finding.problems.split_at(finding.problems.len().min(PROBLEMS_OPEN));
        for (number, problem) in first.iter().enumerate() {
            content.push_str(&one_problem(
                events,
                problem,
                position + number == 0,
                &results.figures,
            ));
        }
        if !others.is_empty() {
            let beyond = match rest {
                0 => String::new(),
                rest => format!(", and {rest} omitted"),
            };
            let count = others.len();
            content.push_str(&format!(
                "<details class=\"more\"><summary>{count} more{beyond}</summary>"
            ));
            for problem in others {
                content.push_str(&one_problem(events, problem, false, &results.figures));
            }
            content.push_str("</details>");
        }
    }
    section(body, "Violations", &content);
}

fn one_problem(events: &[Event], problem: &Problem, open: bool, figures: &Statistics) -> String {
    let shown: Vec<&Event> = problem
        .events
        .iter()
        .filter_map(|index| events.get(usize::try_from(*index).ok()?))
        .take(EVENTS_SHOWN_MAX)
        .collect();
    let mut inner = String::new();
    if let Some(last) = shown.last() {
        let at = last.time as f64 / 1e9;
        let around = figures.faults.iter().filter(|fault| {
            fault.outcome == "installed" && fault.began_s <= at && at <= fault.ended_s + 3.0
        });
        let around: Vec<_> =
            around.map(|fault| format!("{} ({})", fault.class, escape(&fault.detail))).collect();
        let around = if around.is_empty() { "none".to_owned() } else { around.join(", ") };
        inner.push_str(&format!("<p>At {at:.3} s; active or recent faults: {around}</p>"));
        inner.push_str(&operations::draw(events, last));
    }
    inner.push_str("<pre>");
    for event in shown {
        let line = serde_json::to_string(event).unwrap_or_default();
        let line: String = line.chars().take(600).collect();
        inner.push_str(&escape(&line));
        inner.push('\n');
    }
    inner.push_str("</pre>");
    let open = if open { " open" } else { "" };
    format!("<details{open}><summary>{}</summary>{inner}</details>\n", escape(&problem.says))
}

/// Returns the times of the violations, in seconds.
fn marks(events: &[Event], results: &Results) -> Vec<f64> {
    let problems = results.findings.iter().flat_map(|finding| &finding.problems);
    let last = problems.filter_map(|problem| problem.events.last());
    let event = last.filter_map(|index| events.get(usize::try_from(*index).ok()?));
    event
        .filter(|event| {
            !matches!(event.what, Payload::Audit(_) | Payload::Canary(_) | Payload::Table(_))
        })
        .map(|event| event.time as f64 / 1e9)
        .collect()
}

fn findings(results: &Results) -> String {
    let mut sorted: Vec<_> = results.findings.iter().collect();
    sorted.sort_by_key(|finding| std::cmp::Reverse(finding.verdict));
    let mut rows = String::new();
    for finding in sorted {
        let notes: Vec<_> = finding.notes.iter().map(|note| escape(note)).collect();
        rows.push_str(&format!("<tr><td class=\"{0}\">{0}</td><th>{1}</th><td class=\"number\">{2}</td><td>{3}</td><td>{4}</td></tr>",
            word(finding.verdict),
            finding.checker,
            grouped(finding.checked),
            finding.unit,
            notes.join("<br>")));
    }
    format!("<div class=\"wide\"><table>{rows}</table></div>")
}

/// Formats a number with thin spaces as thousands separators.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push('\u{202f}');
        }
        text.push(digit);
    }
    text
}

fn faults(figures: &Statistics) -> String {
    let mut rows = String::from(
        "<tr><th class=\"number\">start</th><th class=\"number\">duration</th><th>fault</th><th>details</th>\
         <th class=\"number\">longest write outage</th></tr>",
    );
    for fault in &figures.faults {
        let class = if fault.outcome == "installed" { "" } else { "unknown" };
        let outcome = if class.is_empty() { String::new() } else { format!("{}: ", fault.outcome) };
        rows.push_str(&format!(
            "<tr><td class=\"number\">{:.1} s</td><td class=\"number\">{:.1} s</td><th>{}</th>\
             <td class=\"{class}\">{outcome}{}</td><td class=\"number\">{:.0} ms</td></tr>",
            fault.began_s,
            fault.ended_s - fault.began_s,
            fault.class,
            escape(&fault.detail),
            fault.silence_ms
        ));
    }
    format!("<div class=\"wide\"><table>{rows}</table></div>")
}

fn again(results: &Results) -> String {
    let machine: Vec<_> =
        results.machine.iter().map(|(name, value)| format!("{name} {}", escape(value))).collect();
    format!(
        "<p>From this report's directory, run:</p><pre>pg-jepsen replay .     # recheck the same history\n\
         pg-jepsen run .        # repeat the same faults on a new cluster\n\
         pg-jepsen shrink .     # find the fewest faults that reproduce the violation</pre>\n\
         <p><code>history.jsonl</code> contains every event, <code>history.edn</code> the same in Jepsen's format, \
         and <code>n1.log</code> … the node logs. {}</p>",
        machine.join(" · ")
    )
}
