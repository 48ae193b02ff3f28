//! Network namespaces with one address each, and the links between them.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result, anyhow};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::command::{feed, run};
use super::switch::{Counts, Link, Links, SharedSearch, Switch};
use super::system;
use crate::random::Random;

/// The index of a network namespace: of a gateway node, the clients, the mesh nodes or the sinks.
pub type HostIndex = usize;

/// The namespaces that follow those of the gateway nodes, in order.
const OTHERS: [&str; 3] = ["clients", "mesh", "sinks"];

/// The network of a run. Cheap to clone.
#[derive(Clone)]
pub struct Network {
    names: Arc<Vec<String>>,
    links: Links,
    nodes: usize,
    /// Counters of the traffic through the switch.
    pub counts: Arc<Counts>,
    /// Secrets that were seen between nodes.
    pub found: Arc<Mutex<BTreeSet<String>>>,
}

impl Network {
    /// Creates namespaces for the gateway nodes, clients, mesh nodes and sinks, and starts the switch.
    ///
    /// # Errors
    /// A namespace or device can't be created.
    pub fn create(nodes: usize, search: SharedSearch, seed: u64) -> Result<Self> {
        let mut names: Vec<String> = (1..=nodes).map(|number| format!("n{number}")).collect();
        names.extend(OTHERS.map(str::to_owned));
        let host_count = names.len();
        let network = Self {
            names: Arc::new(names),
            links: Arc::new(Mutex::new(vec![vec![Link::default(); host_count]; host_count])),
            nodes,
            counts: Arc::default(),
            found: Arc::default(),
        };
        let mut devices = Vec::new();
        for host in 0..host_count {
            run("ip", &["netns", "add", network.name(host)])?;
            let device = network.within(host, || system::tap("eth0"))?;
            devices.push(
                device.with_context(|| format!("create a device for {}", network.name(host)))?,
            );
            network.configure(host)?;
        }
        let switch = Switch {
            devices,
            links: network.links.clone(),
            nodes,
            search,
            found: network.found.clone(),
            counts: network.counts.clone(),
            random: Random::seeded(seed),
        };
        let thread = std::thread::Builder::new().name("switch".to_owned());
        thread.spawn(move || switch.run()).context("start the switch")?;
        Ok(network)
    }

    /// Configures the interface with static neighbor entries, so that a partition doesn't look like an ARP
    /// failure.
    fn configure(&self, host: HostIndex) -> Result<()> {
        let mut batch = format!(
            "link set lo up\nlink set eth0 address {} mtu 9000\naddr add {}/24 dev eth0\nlink set eth0 up\n",
            hardware(host),
            address(host)
        );
        for other in (0..self.names.len()).filter(|other| *other != host) {
            let address = address(other);
            let hardware = hardware(other);
            writeln!(batch, "neigh add {address} lladdr {hardware} dev eth0 nud permanent")?;
        }
        feed("ip", &["-netns", self.name(host), "-batch", "-"], &batch)?;
        Ok(())
    }

    /// Returns a namespace's name.
    #[must_use]
    pub fn name(&self, host: HostIndex) -> &str {
        &self.names[host]
    }

    /// Returns the number of gateway nodes, which have the first namespaces.
    #[must_use]
    pub fn nodes(&self) -> usize {
        self.nodes
    }

    /// Returns the clients' namespace.
    #[must_use]
    pub fn clients(&self) -> HostIndex {
        self.nodes
    }

    /// Returns the mesh nodes' namespace.
    #[must_use]
    pub fn mesh(&self) -> HostIndex {
        self.nodes + 1
    }

    /// Returns the sinks' namespace.
    #[must_use]
    pub fn sinks(&self) -> HostIndex {
        self.nodes + 2
    }

    /// Returns the prefix that runs a command in a namespace.
    #[must_use]
    pub fn enter(&self, host: HostIndex) -> Vec<String> {
        vec!["nsenter".to_owned(), format!("--net=/run/netns/{}", self.name(host)), "--".to_owned()]
    }

    /// Runs `work` on a new thread in a network namespace, and waits for the result.
    ///
    /// # Errors
    /// The namespace can't be entered, or the thread panics.
    pub fn within<T: Send>(&self, host: HostIndex, work: impl FnOnce() -> T + Send) -> Result<T> {
        std::thread::scope(|scope| {
            let thread = scope.spawn(|| self.move_to(host).map(|()| work()));
            thread
                .join()
                .map_err(|_| anyhow!("the thread in namespace {} panicked", self.name(host)))?
        })
    }

    /// Spawns a thread in a network namespace.
    ///
    /// # Errors
    /// A thread can't be spawned.
    pub fn spawn(
        &self,
        host: HostIndex,
        name: &str,
        work: impl FnOnce() + Send + 'static,
    ) -> Result<std::thread::JoinHandle<()>> {
        let network = self.clone();
        std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || {
                network.move_to(host).expect("the harness can enter its own namespaces");
                work();
            })
            .with_context(|| format!("start {name}"))
    }

    /// Permanently moves the calling thread and its future children into a network namespace.
    ///
    /// # Errors
    /// The namespace can't be entered.
    pub fn move_thread_to(&self, host: HostIndex) -> Result<()> {
        self.move_to(host)
    }

    fn move_to(&self, host: HostIndex) -> Result<()> {
        let path = format!("/run/netns/{}", self.name(host));
        let namespace = File::open(&path).with_context(|| format!("open {path}"))?;
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
            .with_context(|| format!("enter {path}"))
    }

    /// Changes links atomically between two frames. If several faults set the same link, the last
    /// change wins.
    pub fn change(&self, pairs: &[(HostIndex, HostIndex)], change: impl Fn(&mut Link)) {
        let mut links = self.links.lock().unwrap_or_else(PoisonError::into_inner);
        for (from, to) in pairs {
            change(&mut links[*from][*to]);
        }
    }

    /// Removes all faults from all links.
    pub fn heal(&self) {
        let mut links = self.links.lock().unwrap_or_else(PoisonError::into_inner);
        links.iter_mut().flatten().for_each(|link| *link = Link::default());
    }
}

/// Returns the links between two groups, in both directions.
#[must_use]
pub fn between(left: &[HostIndex], right: &[HostIndex]) -> Vec<(HostIndex, HostIndex)> {
    let pairs = left.iter().flat_map(|a| right.iter().map(move |b| (*a, *b)));
    pairs.filter(|(a, b)| a != b).flat_map(|(a, b)| [(a, b), (b, a)]).collect()
}

/// Returns a namespace's IP address.
#[must_use]
pub fn address(host: HostIndex) -> IpAddr {
    Ipv4Addr::new(10, 78, 0, number(host)).into()
}

fn hardware(host: HostIndex) -> String {
    format!("02:00:00:00:00:{:02x}", number(host))
}

fn number(host: HostIndex) -> u8 {
    u8::try_from(host + 1).unwrap_or(u8::MAX)
}
