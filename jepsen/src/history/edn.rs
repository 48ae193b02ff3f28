//! Writes a history as EDN, with the keys of Jepsen's operations. The functions and values are this suite's own, so the
//! models that come with Knossos and Elle can't check it.
//!
//! ```clojure
//! {:index 12, :time 481220417, :type :invoke, :process 3, :f :write, :value {:key "r-1", …}}
//! ```
//!
//! Jepsen numbers its processes, and never reuses a process whose operation completed with `:info`. The
//! client continues under a new process number.

use std::collections::HashMap;

use serde_json::Value;

use super::{Event, Kind};

/// Returns a line for each event.
pub fn edn(events: &[Event]) -> impl Iterator<Item = String> {
    let mut numbers: HashMap<&str, usize> = HashMap::new();
    let mut next = 0;
    events.iter().map(move |event| {
        let process = *numbers.entry(&event.process).or_insert_with(|| {
            next += 1;
            next - 1
        });
        if event.kind == Kind::Info {
            numbers.remove(event.process.as_str());
        }
        let what = serde_json::to_value(&event.what).unwrap_or_default();
        let kind = match event.kind {
            Kind::Invoke => "invoke",
            Kind::Ok => "ok",
            Kind::Fail => "fail",
            Kind::Info => "info",
        };
        format!(
            "{{:index {}, :time {}, :type :{kind}, :process {process}, :client \"{}\", :f :{}, :value {}}}",
            event.index,
            event.time,
            event.process,
            what["f"].as_str().unwrap_or("unknown"),
            form(&what["value"]),
        )
    })
}

/// Writes JSON as EDN: keys become keywords.
fn form(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::Array(items) => {
            format!("[{}]", items.iter().map(form).collect::<Vec<_>>().join(" "))
        }
        Value::Object(fields) => {
            let fields: Vec<_> = fields
                .iter()
                .map(|(name, value)| format!(":{} {}", name.replace('_', "-"), form(value)))
                .collect();
            format!("{{{}}}", fields.join(", "))
        }
        // Numbers, booleans and string escapes are the same in JSON and EDN.
        plain => plain.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Change, Payload};
    use super::*;

    #[test]
    fn client_gets_new_process_number_after_unknown_outcome() {
        let event = |index, kind| Event {
            index,
            time: index * 10,
            kind,
            process: "client-1".to_owned(),
            what: Payload::Write(Change {
                key: "r".to_owned(),
                value: Some("a".to_owned()),
                request: "q".to_owned(),
                ..Change::default()
            }),
        };
        let events = [event(0, Kind::Invoke), event(1, Kind::Info), event(2, Kind::Invoke)];
        let lines: Vec<_> = edn(&events).collect();
        assert_eq!(
            lines[0],
            "{:index 0, :time 0, :type :invoke, :process 0, :client \"client-1\", :f :write, \
             :value {:key \"r\", :request \"q\", :value \"a\"}}"
        );
        assert!(lines[1].contains(":type :info, :process 0"), "{}", lines[1]);
        assert!(lines[2].contains(":process 1"), "{}", lines[2]);
    }
}
