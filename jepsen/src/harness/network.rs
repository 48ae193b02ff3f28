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
use super::switch::{Counts, Link, Links, Switch, Wanted};
use super::system;
use crate::random::Random;

/// The index of a network namespace: of a gateway node, the clients, the mesh nodes or the sinks.
pub type Place = usize;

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
    pub fn make(nodes: usize, search: Wanted, seed: u64) -> Result<Self> {
        let mut names: Vec<String> = (1..=nodes).map(|number| format!("n{number}")).collect();
        names.extend(OTHERS.map(str::to_owned));
        let places = names.len();
        let network = Self {
            names: Arc::new(names),
            links: Arc::new(Mutex::new(vec![vec![Link::default(); places]; places])),
            nodes,
            counts: Arc::default(),
            found: Arc::default(),
        };
        let mut devices = Vec::new();
        for place in 0..places {
            run("ip", &["netns", "add", network.name(place)])?;
            let device = network.within(place, || system::tap("eth0"))?;
            devices.push(
                device.with_context(|| format!("create a device for {}", network.name(place)))?,
            );
            network.configure(place)?;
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
    fn configure(&self, place: Place) -> Result<()> {
        let mut batch = format!(
            "link set lo up\nlink set eth0 address {} mtu 9000\naddr add {}/24 dev eth0\nlink set eth0 up\n",
            hardware(place),
            address(place)
        );
        for other in (0..self.names.len()).filter(|other| *other != place) {
            let (address, hardware) = (address(other), hardware(other));
            writeln!(batch, "neigh add {address} lladdr {hardware} dev eth0 nud permanent")?;
        }
        feed("ip", &["-netns", self.name(place), "-batch", "-"], &batch)?;
        Ok(())
    }

    /// Returns a namespace's name.
    #[must_use]
    pub fn name(&self, place: Place) -> &str {
        &self.names[place]
    }

    /// Returns the number of gateway nodes, which have the first namespaces.
    #[must_use]
    pub fn nodes(&self) -> usize {
        self.nodes
    }

    /// Returns the clients' namespace.
    #[must_use]
    pub fn clients(&self) -> Place {
        self.nodes
    }

    /// Returns the mesh nodes' namespace.
    #[must_use]
    pub fn mesh(&self) -> Place {
        self.nodes + 1
    }

    /// Returns the sinks' namespace.
    #[must_use]
    pub fn sinks(&self) -> Place {
        self.nodes + 2
    }

    /// Returns the prefix that runs a command in a namespace.
    #[must_use]
    pub fn enter(&self, place: Place) -> Vec<String> {
        vec![
            "nsenter".to_owned(),
            format!("--net=/run/netns/{}", self.name(place)),
            "--".to_owned(),
        ]
    }

    /// Runs `work` on a new thread in a network namespace, and waits for the result.
    ///
    /// # Errors
    /// The namespace can't be entered, or the thread panics.
    pub fn within<T: Send>(&self, place: Place, work: impl FnOnce() -> T + Send) -> Result<T> {
        std::thread::scope(|scope| {
            let thread = scope.spawn(|| self.move_to(place).map(|()| work()));
            thread
                .join()
                .map_err(|_| anyhow!("the thread in namespace {} panicked", self.name(place)))?
        })
    }

    /// Spawns a thread in a network namespace.
    ///
    /// # Errors
    /// A thread can't be spawned.
    pub fn spawn(
        &self,
        place: Place,
        name: &str,
        work: impl FnOnce() + Send + 'static,
    ) -> Result<std::thread::JoinHandle<()>> {
        let network = self.clone();
        std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || {
                network.move_to(place).expect("the harness can enter its own namespaces");
                work();
            })
            .with_context(|| format!("start {name}"))
    }

    /// Permanently moves the calling thread and its future children into a network namespace.
    ///
    /// # Errors
    /// The namespace can't be entered.
    pub fn settle(&self, place: Place) -> Result<()> {
        self.move_to(place)
    }

    fn move_to(&self, place: Place) -> Result<()> {
        let path = format!("/run/netns/{}", self.name(place));
        let namespace = File::open(&path).with_context(|| format!("open {path}"))?;
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
            .with_context(|| format!("enter {path}"))
    }

    /// Changes links atomically between two frames. If several faults set the same link, the last
    /// change wins.
    pub fn change(&self, pairs: &[(Place, Place)], change: impl Fn(&mut Link)) {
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
pub fn between(left: &[Place], right: &[Place]) -> Vec<(Place, Place)> {
    let pairs = left.iter().flat_map(|a| right.iter().map(move |b| (*a, *b)));
    pairs.filter(|(a, b)| a != b).flat_map(|(a, b)| [(a, b), (b, a)]).collect()
}

/// Returns a namespace's IP address.
#[must_use]
pub fn address(place: Place) -> IpAddr {
    Ipv4Addr::new(10, 78, 0, number(place)).into()
}

fn hardware(place: Place) -> String {
    format!("02:00:00:00:00:{:02x}", number(place))
}

fn number(place: Place) -> u8 {
    u8::try_from(place + 1).unwrap_or(u8::MAX)
}
