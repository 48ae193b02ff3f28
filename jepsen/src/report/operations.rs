//! Draws the client operations on one register around the time of a violation.

use std::collections::BTreeMap;

use super::escape;
use crate::history::{Event, Operation, Outcome, Payload, operations};

/// Number of operations shown before and after the violating operation.
const BEFORE: usize = 14;
const AFTER: usize = 5;
const WIDTH: f64 = 1_180.0;
const ROW: f64 = 30.0;
const LEFT: f64 = 80.0;
/// Space for the label of the operation that started last.
const RIGHT: f64 = 90.0;
/// Approximate width of a character in a label.
const CHARACTER_WIDTH: f64 = 6.2;
/// Minimum width of a bar.
const BAR_MIN: f64 = 7.0;

/// Draws one row per client. Returns an empty string if the event isn't about a register.
pub(super) fn draw(events: &[Event], wrong: &Event) -> String {
    let Some(key) = register(&wrong.what) else { return String::new() };
    let all = operations(events);
    let of: Vec<_> =
        all.iter().filter(|operation| register(&operation.asked.what) == Some(key)).collect();
    let is_wrong = |operation: &Operation<'_>| operation.last().index == wrong.index;
    let Some(at) = of.iter().position(|operation| is_wrong(operation)) else {
        return String::new();
    };
    let some = &of[at.saturating_sub(BEFORE)..(at + AFTER).min(of.len())];
    let begin = some.iter().map(|operation| operation.began()).min().unwrap_or(0);
    let known = some.iter().filter(|operation| operation.outcome() != Outcome::Unknown);
    // The operation that started last may never have received a response.
    let latest = some.iter().map(|operation| operation.began()).max().unwrap_or(begin);
    let end = known.map(|operation| operation.ended()).fold(latest, u64::max) + 1;
    let scale = (WIDTH - LEFT - RIGHT) / (end - begin).max(1) as f64;
    let x_of = |operation: &Operation<'_>| LEFT + (operation.began() - begin) as f64 * scale;
    let mut rows: BTreeMap<&str, usize> = BTreeMap::new();
    // The spans that labels occupy in each row. The violating operation's label is placed first.
    let mut taken: BTreeMap<&str, Vec<(f64, f64)>> = BTreeMap::new();
    let extent = |operation: &Operation<'_>| {
        let x = x_of(operation);
        (x, x + label(operation).chars().count() as f64 * CHARACTER_WIDTH)
    };
    for operation in some.iter().filter(|operation| is_wrong(operation)) {
        taken.insert(&operation.asked.process, vec![extent(operation)]);
    }
    let mut drawn = String::new();
    for operation in some {
        let next = rows.len();
        let row = *rows.entry(&operation.asked.process).or_insert(next);
        let x = x_of(operation);
        let until = operation.ended().min(end);
        let width = ((until - operation.began()) as f64 * scale).max(BAR_MIN);
        let y = row as f64 * ROW;
        let class = match operation.outcome() {
            _ if is_wrong(operation) => "wrong",
            Outcome::Done => "done",
            Outcome::Refused => "refused",
            Outcome::Unknown => "unsure",
        };
        let (from, to) = extent(operation);
        let taken = taken.entry(&operation.asked.process).or_default();
        let fits = taken.iter().all(|(begin, end)| to < *begin || *end < from);
        if fits {
            taken.push((from, to));
        }
        let label = escape(&label(operation));
        drawn.push_str(&format!("<g class=\"{class}\"><rect x=\"{x:.1}\" y=\"{:.1}\" width=\"{width:.1}\" height=\"11\" rx=\"2\">\
             <title>{label}</title></rect>", y + 14.0));
        // A label that doesn't fit appears only on hover.
        if fits || is_wrong(operation) {
            drawn.push_str(&format!("<text x=\"{x:.1}\" y=\"{:.1}\">{label}</text>", y + 11.0));
        }
        drawn.push_str("</g>");
    }
    for (name, row) in &rows {
        let y = *row as f64 * ROW + 24.0;
        drawn.push_str(&format!("<text class=\"who\" x=\"0\" y=\"{y:.1}\">{name}</text>"));
    }
    let height = rows.len() as f64 * ROW + 6.0;
    format!(
        "<p>Register {}: {:.1} ms, one row per client. Bars that are open to the right never received a response.</p>\
         <svg class=\"operations\" viewBox=\"0 0 {WIDTH} {height}\">{drawn}</svg>",
        escape(key),
        (end - begin) as f64 / 1e6
    )
}

fn register(what: &Payload) -> Option<&str> {
    match what {
        Payload::Create(change)
        | Payload::Write(change)
        | Payload::Cas(change)
        | Payload::Delete(change) => Some(&change.key),
        Payload::Read(seen) | Payload::StaleRead(seen) => Some(&seen.key),
        _ => None,
    }
}

fn label(operation: &Operation<'_>) -> String {
    let text = |value: &Option<String>| value.clone().unwrap_or_else(|| "nothing".to_owned());
    match &operation.last().what {
        Payload::Create(change) => format!("new {}", text(&change.value)),
        Payload::Write(change) => format!("= {}", text(&change.value)),
        Payload::Cas(change) => format!("{} → {}", text(&change.expected), text(&change.value)),
        Payload::Delete(_) => "delete".to_owned(),
        Payload::Read(seen) if operation.outcome() == Outcome::Done => {
            format!("saw {}", text(&seen.value))
        }
        Payload::StaleRead(seen) if operation.outcome() == Outcome::Done => {
            format!("stale? {}", text(&seen.value))
        }
        _ => "read".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_operation_is_drawn_even_without_a_response() {
        let line = |index: u64, time: u64, kind: &str, process: &str| {
            format!(
                "{{\"index\":{index},\"time\":{time},\"type\":\"{kind}\",\"process\":\"{process}\",\
                 \"f\":\"write\",\"value\":{{\"key\":\"r\",\"request\":\"{process}\",\"value\":\"v-{process}\"}}}}"
            )
        };
        let lines =
            [line(0, 10, "invoke", "a"), line(1, 20, "ok", "a"), line(2, 90, "invoke", "b")];
        let events: Vec<Event> =
            lines.iter().map(|line| serde_json::from_str(line).expect("an event")).collect();
        let drawn = draw(&events, &events[1]);
        assert!(drawn.contains("= v-a") && drawn.contains("= v-b"), "{drawn}");
    }
}
