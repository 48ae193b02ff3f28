//! The lasting faults, and the majority that each leaves connected.

use std::time::Duration;

use anyhow::Result;
use clap::ValueEnum;

use super::System;
use crate::harness::cluster::PEER_PORT;
use crate::harness::command::feed;
use crate::harness::names;
use crate::harness::network::{HostIndex, Network, address, between};
use crate::nemesis::{Class, PlannedFault};

/// A fault that lasts for the whole measurement. Its doc comment is its row in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LastingFault {
    /// The leader is killed
    LeaderKilled,
    /// The leader is killed while DNS is down
    LeaderKilledWithoutDns,
    /// The leader is frozen
    LeaderFrozen,
    /// The leader is cut off from the other nodes
    LeaderIsolated,
    /// The leader receives nothing from the other nodes
    LeaderReceivesNothing,
    /// Five nodes: one is down, and the leader reaches only one follower
    LeaderKeepsOneFollower,
    /// One follower and the leader can't reach each other
    FollowerCutFromLeader,
    /// One follower can't dial the leader
    FollowerCannotDial,
    /// A round trip of 90 ms between nodes
    #[value(name = "round-trip-90-ms")]
    RoundTrip90Ms,
    /// A round trip of 300 ms between nodes
    #[value(name = "round-trip-300-ms")]
    RoundTrip300Ms,
    /// Only the followers can reach the devices
    DevicesUnreachable,
    /// Only the followers can reach the sinks
    SinksUnreachable,
}

impl LastingFault {
    /// Returns the lasting fault that a scheduled fault stands for, if any.
    pub(crate) fn of(planned: &PlannedFault) -> Option<Self> {
        Self::from_str(planned.variant.as_deref()?, false).ok()
    }

    /// Returns the fault's name, as on the command line and in a schedule's `variant`.
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    pub(crate) fn description(self) -> String {
        let value = self.to_possible_value();
        value.and_then(|value| value.get_help().map(ToString::to_string)).unwrap_or_default()
    }

    pub(crate) fn class(self) -> Class {
        match self {
            Self::LeaderKilled | Self::LeaderKilledWithoutDns => Class::Kill,
            Self::LeaderFrozen => Class::Pause,
            Self::LeaderIsolated
            | Self::LeaderKeepsOneFollower
            | Self::FollowerCutFromLeader
            | Self::DevicesUnreachable => Class::Partition,
            Self::LeaderReceivesNothing | Self::FollowerCannotDial => Class::OneWay,
            Self::RoundTrip90Ms | Self::RoundTrip300Ms => Class::SlowLink,
            Self::SinksUnreachable => Class::SinkFromFollower,
        }
    }

    pub(crate) fn nodes(self) -> usize {
        if self == Self::LeaderKeepsOneFollower { 5 } else { 3 }
    }

    /// Whether consensus is unaffected, so that only a transfer of leadership helps. etcd has no such fault.
    pub(crate) fn needs_transfer(self) -> bool {
        matches!(self, Self::DevicesUnreachable | Self::SinksUnreachable)
    }

    /// Returns how long the fault is measured, which is longer than any gap that the checker accepts.
    pub(crate) fn duration(self) -> Duration {
        Duration::from_secs(if self.needs_transfer() { 65 } else { 20 })
    }

    /// Installs the fault, and returns the nodes that must keep serving.
    pub(crate) fn install(self, system: &impl System) -> Result<Vec<HostIndex>> {
        let network = system.network();
        let leader = system.leader()?;
        let all: Vec<_> = (0..network.nodes()).collect();
        let followers: Vec<_> = all.iter().copied().filter(|host| *host != leader).collect();
        let without = |host| all.iter().copied().filter(|other| *other != host).collect();
        let cut = |pairs: Vec<_>| network.change(&pairs, |link| link.cut = true);
        let delay = |round_trip_ms: u64| {
            network.change(&between(&all, &all), |link| link.delay_us = round_trip_ms * 500);
        };
        match self {
            Self::LeaderKilled => system.kill(leader),
            Self::LeaderKilledWithoutDns => {
                names::withdraw()?;
                system.kill(leader);
            }
            Self::LeaderFrozen => system.pause(leader),
            Self::LeaderIsolated => cut(between(&[leader], &followers)),
            Self::LeaderReceivesNothing => {
                cut(followers.iter().map(|follower| (*follower, leader)).collect());
            }
            Self::LeaderKeepsOneFollower => {
                system.kill(followers[0]);
                cut(between(&[leader], &followers[2..]));
            }
            Self::FollowerCutFromLeader => cut(between(&[leader], &followers[..1])),
            Self::FollowerCannotDial => {
                let rule = format!("ip daddr {} tcp dport {PEER_PORT} drop", address(leader));
                let chain = format!("chain out {{ type filter hook output priority 0; {rule}; }}");
                nft(network, followers[0], &format!("table ip lasting {{\n{chain}\n}}\n"))?;
            }
            Self::RoundTrip90Ms => delay(90),
            Self::RoundTrip300Ms => delay(300),
            Self::DevicesUnreachable => cut(between(&[leader], &[network.mesh()])),
            Self::SinksUnreachable => cut(between(&[leader], &[network.sinks()])),
        }
        Ok(match self {
            Self::LeaderKilled
            | Self::LeaderKilledWithoutDns
            | Self::LeaderFrozen
            | Self::LeaderIsolated
            | Self::LeaderReceivesNothing => followers,
            Self::LeaderKeepsOneFollower => followers[1..].to_vec(),
            Self::FollowerCutFromLeader | Self::FollowerCannotDial => without(followers[0]),
            Self::RoundTrip90Ms
            | Self::RoundTrip300Ms
            | Self::DevicesUnreachable
            | Self::SinksUnreachable => all.clone(),
        })
    }

    /// Removes what `Network::heal` doesn't.
    pub(crate) fn remove(self, network: &Network) -> Result<()> {
        if self == Self::FollowerCannotDial {
            (0..network.nodes()).try_for_each(|host| nft(network, host, "flush ruleset\n"))?;
        }
        names::publish(network)
    }
}

fn nft(network: &Network, host: HostIndex, rules: &str) -> Result<()> {
    feed("ip", &["netns", "exec", network.name(host), "nft", "-f", "-"], rules).map(drop)
}
