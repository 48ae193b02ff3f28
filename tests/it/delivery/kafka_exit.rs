//! A node exits cleanly while librdkafka's threads are still running.

use std::process::Command;

use super::{TIMEOUT, kafka_admin, run_scenario};
use crate::support::{NOT_INSTALLED, ports, wait_for};

#[test]
fn a_node_whose_brokers_are_down_exits_with_status_0() {
    run_scenario(1, async |mut fixture| {
        let closed = ports::free();
        let sinks = [1, 2, 3, 4, 5]
            .map(|number| kafka_admin::sink_to(&fixture, closed, &format!("t{number}"), ""));
        fixture.write(5, 1);
        for sink in &sinks {
            fixture.wait_state(sink, "waiting").await;
        }
        let node = &mut fixture.cluster.nodes[0];
        let pid = node.pid().unwrap().to_string();
        // The delay gives the threads time to use what the exit handlers have freed.
        let delay = "inject=exit_group:delay_enter=3000000";
        let mut strace = Command::new("strace");
        strace.args(["-qq", "-e", "trace=exit_group", "-e", delay, "-p", &pid]);
        let mut strace = strace.spawn().expect(NOT_INSTALLED);
        wait_for("strace to attach", TIMEOUT, || {
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
            std::future::ready(if status.contains("TracerPid:\t0\n") {
                Err(status)
            } else {
                Ok(())
            })
        })
        .await;
        node.terminate();
        let status = node.wait_exit(TIMEOUT).await;
        strace.wait().unwrap();
        assert!(status.success(), "{status}: {}", node.log_tail());
    });
}
