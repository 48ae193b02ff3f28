//! Places with an address each, and the links between them.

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

/// Places besides the gateway nodes, by their distance from the end.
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
    /// Makes places for so many gateway nodes and for all others, and starts the switch.
    ///
    /// # Errors
    /// Namespaces or devices can't be made.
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
                device.with_context(|| format!("make a device for {}", network.name(place)))?,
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

    /// Addresses are known to all from the start: a cut must not look like a lost neighbour.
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

    /// What a place is called.
    #[must_use]
    pub fn name(&self, place: Place) -> &str {
        &self.names[place]
    }

    /// How many places are gateway nodes: the first ones.
    #[must_use]
    pub fn nodes(&self) -> usize {
        self.nodes
    }

    /// The place of clients.
    #[must_use]
    pub fn clients(&self) -> Place {
        self.nodes
    }

    /// The place of mesh nodes.
    #[must_use]
    pub fn mesh(&self) -> Place {
        self.nodes + 1
    }

    /// The place of sinks.
    #[must_use]
    pub fn sinks(&self) -> Place {
        self.nodes + 2
    }

    /// What a command must begin with to run at a place.
    #[must_use]
    pub fn enter(&self, place: Place) -> Vec<String> {
        vec![
            "nsenter".to_owned(),
            format!("--net=/run/netns/{}", self.name(place)),
            "--".to_owned(),
        ]
    }

    /// Runs work on a new thread in a place's network namespace, and waits for the result.
    ///
    /// # Errors
    /// The place can't be entered, or the thread panics.
    pub fn within<T: Send>(&self, place: Place, work: impl FnOnce() -> T + Send) -> Result<T> {
        std::thread::scope(|scope| {
            let thread = scope.spawn(|| self.move_to(place).map(|()| work()));
            thread.join().map_err(|_| anyhow!("the work at {} panicked", self.name(place)))?
        })
    }

    /// Starts a thread that lives at a place.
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
                network.move_to(place).expect("a place of ours can be entered");
                work();
            })
            .with_context(|| format!("start {name}"))
    }

    /// Moves the calling thread and its future children into a place's network namespace for good.
    ///
    /// # Errors
    /// The place can't be entered.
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

    /// Lets everything pass again.
    pub fn heal(&self) {
        let mut links = self.links.lock().unwrap_or_else(PoisonError::into_inner);
        links.iter_mut().flatten().for_each(|link| *link = Link::default());
    }
}

/// Both directions between two groups.
#[must_use]
pub fn between(left: &[Place], right: &[Place]) -> Vec<(Place, Place)> {
    let pairs = left.iter().flat_map(|a| right.iter().map(move |b| (*a, *b)));
    pairs.filter(|(a, b)| a != b).flat_map(|(a, b)| [(a, b), (b, a)]).collect()
}

/// A place's address.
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
