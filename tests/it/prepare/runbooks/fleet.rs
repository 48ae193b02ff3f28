//! The devices, and the database that must have everything that they have written.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::{Child, Stdio};

use serde_json::json;

use crate::prepare::site::Machine;
use crate::support::sink_servers::{Kind, Server};
use crate::support::site::TIMEOUT;
use crate::support::wait_for;

pub(super) struct Fleet {
    postgres: Server,
    /// The devices that aren't lost. They run on the operator's machine, and end with it.
    devices: BTreeMap<&'static str, Child>,
    /// The steps that were written to each document, in order.
    written: BTreeMap<String, Vec<String>>,
}

fn start(operator: &Machine, name: &str, options: &str) -> Child {
    let command = format!(
        "echo $$ > {name}.pid
         exec peat-gateway mesh-node --name {name} --join-file {name}.join --state {name} --stdin {options} >> {name}.log 2>&1"
    );
    operator.shell(&command).stdin(Stdio::piped()).spawn().expect("the device starts")
}

impl Fleet {
    pub(super) fn enroll(operator: &Machine, postgres: Server) -> Self {
        let database = Kind::Postgres.address(postgres.port);
        operator.run(&format!(
            "peat-gateway sink create --org acme --name warehouse --postgres {database} --payload state"
        ));
        let enroll = |name| {
            operator.run(&format!(
                "peat-gateway token create field --org acme --label {name} --uses 1 --join > {name}.join"
            ));
            (name, start(operator, name, ""))
        };
        let devices = ["unit-1", "unit-2", "unit-4"].map(enroll).into();
        Self { postgres, devices, written: BTreeMap::new() }
    }

    /// Has every device change its own document, and create another.
    pub(super) fn write(&mut self, step: &str) {
        for (name, device) in &mut self.devices {
            for key in [format!("log:{name}"), format!("log:{name}-{step}")] {
                let line = json!({"key": key, "fields": {"step": step}});
                writeln!(device.stdin.as_mut().expect("a pipe"), "{line}")
                    .expect("the device runs");
                self.written.entry(key).or_default().push(step.to_owned());
            }
        }
    }

    /// Stops using a device. It keeps running, as it would in someone else's hands.
    pub(super) fn lose(&mut self, name: &str) {
        self.devices.remove(name);
    }

    /// Restarts the devices, so that they get the formation's new secret.
    pub(super) fn renew(&mut self, operator: &Machine) {
        for (name, device) in &mut self.devices {
            operator.run(&format!("kill $(cat {name}.pid)"));
            device.wait().expect("the device exits");
            *device = start(operator, name, "--renew");
        }
    }

    fn rows(&self, query: &str) -> BTreeMap<String, String> {
        let rows = self.postgres.query(&[query]);
        let rows = rows.lines().filter_map(|row| row.split_once('='));
        rows.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    pub(super) async fn wait_for_the_sink(&self) {
        let last =
            |(key, steps): (&String, &Vec<String>)| (key.clone(), steps[steps.len() - 1].clone());
        let expected = BTreeMap::from_iter(self.written.iter().map(last));
        let query = "SELECT document_id || '=' || (content->>'step') FROM peat.documents \
                     WHERE document_id LIKE 'log:%' AND NOT deleted";
        wait_for("the sink to equal the devices", 2 * TIMEOUT, || {
            let rows = self.rows(query);
            std::future::ready(if rows == expected { Ok(()) } else { Err(rows) })
        })
        .await;
    }

    pub(super) fn assert_every_write_is_an_event(&self) {
        let delivered = self.rows(
            "SELECT document_id || '=' || string_agg(DISTINCT after->>'step', ' ') FROM peat.events \
             WHERE document_id LIKE 'log:%' GROUP BY document_id",
        );
        for (key, steps) in &self.written {
            let delivered = Vec::from_iter(delivered[key].split(' '));
            assert!(
                steps.iter().all(|step| delivered.contains(&step.as_str())),
                "{key}: {delivered:?}"
            );
        }
    }
}
