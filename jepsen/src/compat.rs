//! Names that earlier releases exported. They are hidden from the documentation, and new code must not use them.
//!
//! Each module of aliases is re-exported by the module that it is named after.

use std::net::SocketAddr;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::Result;

use crate::harness::api::Client;
use crate::harness::cluster::Cluster;
use crate::harness::disk::Disk;
use crate::harness::network::{HostIndex, Network};
use crate::harness::node::Node;
use crate::harness::recorder::Recorder;
use crate::harness::switch::SharedSearch;
use crate::harness::webhook::{Behavior, Receiver};
use crate::history::{Event, Kind, Payload};
use crate::nemesis::Class;
use crate::random::Random;

pub(crate) mod check {
    pub use crate::check::{
        RegisterHistories as Registered, Requirements as Demands, SearchResult as Searched,
    };
}

pub(crate) mod harness {
    pub use crate::harness::retry as patience;
}

pub(crate) mod harness_api {
    pub use crate::harness::api::{Response as Answer, TransportError as Silence};
}

pub(crate) mod harness_isolation {
    pub use crate::harness::isolation::{MOUNT_ROOT as ROOM, mount_private_run as furnish};
}

pub(crate) mod harness_mesh {
    pub use crate::harness::mesh::{MeshNodes as Field, MeshWorkload as Work};
}

pub(crate) mod harness_network {
    pub use crate::harness::network::HostIndex as Place;
}

pub(crate) mod harness_switch {
    pub use crate::harness::switch::SharedSearch as Wanted;
}

pub(crate) mod harness_webhook {
    pub use crate::harness::webhook::Behavior as Manner;
}

pub(crate) mod history {
    pub use crate::history::Payload as What;
}

pub(crate) mod load {
    pub use crate::load::WorkerGroup as Crew;
}

pub(crate) mod nemesis {
    pub use crate::nemesis::PlannedFault as Planned;
}

pub(crate) mod report {
    pub use crate::report::{LeaderPeriod as Led, Statistics as Figures};
}

pub(crate) mod terminal {
    pub use crate::terminal::print_line as say;
}

#[doc(hidden)]
impl Client {
    pub fn turn_to(&mut self, address: SocketAddr) {
        self.switch_to(address)
    }
}

#[doc(hidden)]
impl Cluster {
    pub fn places(&self) -> usize {
        self.node_count()
    }

    pub fn excuse(&self, host: HostIndex, duration: Duration) {
        self.expect_exits(host, duration)
    }
}

#[doc(hidden)]
impl Disk {
    pub fn make(name: &str) -> Result<Self> {
        Self::create(name)
    }

    pub fn set_back(&mut self) -> Result<()> {
        self.roll_back()
    }
}

#[doc(hidden)]
impl Network {
    pub fn make(nodes: usize, search: SharedSearch, seed: u64) -> Result<Self> {
        Self::create(nodes, search, seed)
    }

    pub fn settle(&self, host: HostIndex) -> Result<()> {
        self.move_thread_to(host)
    }
}

#[doc(hidden)]
impl Node {
    pub fn last_words(&self) -> String {
        self.last_log_line()
    }

    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.take_exit_status()
    }
}

#[doc(hidden)]
impl Recorder {
    pub fn note(&self, process: &str, kind: Kind, what: Payload) {
        self.record(process, kind, what)
    }

    pub fn saw(&self, process: &str, what: Payload) {
        self.record_observation(process, what)
    }

    pub fn look<T>(&self, look: impl FnOnce(&[Event]) -> T) -> T {
        self.with_events(look)
    }
}

#[doc(hidden)]
impl Receiver {
    pub fn behave(&self, behavior: Behavior) {
        self.set_behavior(behavior)
    }

    pub fn bad_manner(random: &mut Random) -> Behavior {
        Self::random_misbehavior(random)
    }
}

#[doc(hidden)]
impl Class {
    pub fn is_around(self) -> bool {
        self.may_overlap()
    }
}
