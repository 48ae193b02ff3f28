//! An isolated network for each scenario: one namespace per node and one for the client, joined by a bridge.
//!
//! ```text
//!   node-1 ──┐                      ┌── client   the test itself runs here
//!   node-2 ──┼── bridge in the hub ─┘
//!   node-3 ──┘     nftables drops frames by (from, to): cuts in one direction or both
//! ```
//!
//! The host's network is untouched, and the namespaces have no external route. A test re-executes
//! itself inside the client's namespace, so that every socket it opens is in that namespace.

use std::fs::File;
use std::io::{self, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// The variable that is set inside the client's namespace: the network's name and number of nodes.
const INSIDE: &str = "PEAT_TEST_NETWORK";
/// The prefix of the namespace names, which is followed by the owning process's PID.
const PREFIX: &str = "peat-test-";
/// Where `ip netns` keeps namespaces.
const NAMESPACES: &str = "/run/netns";
/// The last byte of the client's address, and its number in a partition.
pub const CLIENT: usize = 100;

/// The namespaces of one scenario.
pub struct Network {
    name: String,
    nodes: usize,
    /// Whether this value created the namespaces, and therefore removes them on drop.
    owned: bool,
}

/// Runs a scenario in its own network, or reports why it can't. `test` is the test's path in the
/// test harness.
pub fn scenario<F>(test: &str, nodes: usize, body: impl FnOnce(Network) -> F)
where
    F: Future<Output = ()>,
{
    let test = test.split_once("::").map_or(test, |(_, path)| path);
    if let Some(network) = Network::inside() {
        super::runtime().block_on(body(network));
        return;
    }
    if let Err(reason) = available() {
        super::not_run(test, &reason);
        return;
    }
    let _exclusive = super::exclusive();
    let network = Network::make(nodes).expect("namespaces can be created");
    let program = std::env::current_exe().expect("the path of this program");
    // A name that matches no test would run nothing, and pass.
    let listed = Command::new(&program).args(["--exact", test, "--list"]).output();
    let listed = listed.expect("the tests can be listed").stdout;
    assert!(listed.starts_with(test.as_bytes()), "there is no test named {test}");
    let inside = network.enter(CLIENT);
    let status = Command::new(&inside[0])
        .args(&inside[1..])
        .arg(program)
        .args(["--exact", test, "--nocapture"])
        .env(INSIDE, format!("{}:{nodes}", network.name))
        .stdin(Stdio::null())
        .status()
        .expect("the test runs inside");
    assert!(status.success(), "{test} failed inside its network: {status}");
}

/// Copies one direction of a connection in the background.
fn forward(from: &TcpStream, to: &TcpStream) {
    let [mut from, mut to] = [from, to].map(|stream| stream.try_clone().expect("a descriptor"));
    to.set_nodelay(true).ok();
    std::thread::spawn(move || {
        io::copy(&mut from, &mut to).ok();
        to.shutdown(Shutdown::Write).ok();
    });
}

/// Checks whether this machine can create test networks, and returns the reason if not.
fn available() -> Result<(), String> {
    if !rustix::process::geteuid().is_root() {
        return Err("network namespaces need root".into());
    }
    for program in ["ip", "nft", "nsenter"] {
        let found = Command::new(program).arg("--version").output();
        found.map_err(|error| format!("{program} can't be run: {error}"))?;
    }
    sweep();
    Network::make(1).map(drop)
}

/// Removes the namespaces that killed tests left behind.
fn sweep() {
    for entry in std::fs::read_dir(NAMESPACES).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let Some(rest) = name.strip_prefix(PREFIX) else { continue };
        let owner = rest.split('-').next().unwrap_or_default();
        if !Path::new("/proc").join(owner).exists() {
            run("ip", &["netns", "del", &name], "").ok();
        }
    }
}

impl Network {
    fn inside() -> Option<Self> {
        let value = std::env::var(INSIDE).ok()?;
        let (name, nodes) = value.split_once(':')?;
        Some(Self { name: name.to_owned(), nodes: nodes.parse().ok()?, owned: false })
    }

    fn make(nodes: usize) -> Result<Self, String> {
        static NEXT: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(0);
        let number = NEXT.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let name = format!("{PREFIX}{}-{number}", std::process::id());
        let network = Self { name, nodes, owned: true };
        let hub = network.namespace("hub");
        run("ip", &["netns", "add", &hub], "")?;
        let inside =
            |namespace: &str, batch: &str| run("ip", &["-netns", namespace, "-batch", "-"], batch);
        inside(&hub, "link add bridge type bridge\nlink set bridge up\n")?;
        network.nft(
            "table bridge cuts {\n\
             set pairs { type ipv4_addr . ipv4_addr; }\n\
             chain forward { type filter hook forward priority 0; policy accept;\n\
             ip saddr . ip daddr @pairs drop; }\n\
             }\n",
        )?;
        for member in (1..=nodes).chain([CLIENT]) {
            let namespace = network.namespace(&member.to_string());
            let address = Self::address(member);
            run("ip", &["netns", "add", &namespace], "")?;
            inside(
                &hub,
                &format!(
                    "link add to-{member} type veth peer name eth0 netns {namespace}\n\
                     link set to-{member} master bridge\nlink set to-{member} up\n"
                ),
            )?;
            inside(
                &namespace,
                &format!("link set lo up\naddr add {address}/24 dev eth0\nlink set eth0 up\n"),
            )?;
        }
        Ok(network)
    }

    fn namespace(&self, member: &str) -> String {
        format!("{}-{member}", self.name)
    }

    /// Returns the number of node namespaces.
    pub fn nodes(&self) -> usize {
        self.nodes
    }

    /// Returns a node's address. Nodes are numbered from 1.
    pub fn address(node: usize) -> String {
        format!("10.77.0.{node}")
    }

    /// Returns the address of the client, which is this test.
    pub fn client() -> String {
        Self::address(CLIENT)
    }

    /// Returns the prefix that runs a command in a node's namespace.
    pub fn enter(&self, node: usize) -> Vec<String> {
        let file = PathBuf::from(NAMESPACES).join(self.namespace(&node.to_string()));
        vec!["nsenter".to_owned(), format!("--net={}", file.display()), "--".to_owned()]
    }

    /// Returns a function that binds a socket in a node's namespace.
    pub fn binder(&self, node: usize) -> impl Fn(SocketAddr) -> io::Result<UdpSocket> + use<> {
        let file = PathBuf::from(NAMESPACES).join(self.namespace(&node.to_string()));
        move |address| {
            let namespace = File::open(&file)?;
            let bind = move || {
                move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
                UdpSocket::bind(address)
            };
            std::thread::spawn(bind).join().expect("binding doesn't panic")
        }
    }

    /// Makes a server on the client's loopback reachable at the same port on every node's, where it needs no TLS.
    pub fn share_port(&self, port: u16) {
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        for node in 1..=self.nodes {
            let file = PathBuf::from(NAMESPACES).join(self.namespace(&node.to_string()));
            let namespace = File::open(file).expect("the namespace");
            let bind = move || {
                move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
                TcpListener::bind(address)
            };
            let listener = std::thread::spawn(bind).join().expect("no panic").expect("a free port");
            std::thread::spawn(move || {
                for near in listener.incoming().flatten() {
                    let Ok(far) = TcpStream::connect(address) else { continue };
                    forward(&near, &far);
                    forward(&far, &near);
                }
            });
        }
    }

    /// Starts dropping all traffic from the first node of each pair to the second.
    pub fn cut(&self, pairs: &[(usize, usize)]) {
        let elements: Vec<_> = pairs
            .iter()
            .map(|(from, to)| format!("{} . {}", Self::address(*from), Self::address(*to)))
            .collect();
        println!("cut {pairs:?}");
        let rule = format!("add element bridge cuts pairs {{ {} }}\n", elements.join(", "));
        self.nft(&rule).expect("links can be cut");
    }

    /// Drops all traffic between two groups of nodes, in both directions.
    pub fn partition(&self, left: &[usize], right: &[usize]) {
        let pairs: Vec<_> = left
            .iter()
            .flat_map(|a| right.iter().flat_map(move |b| [(*a, *b), (*b, *a)]))
            .collect();
        self.cut(&pairs);
    }

    /// Drops all traffic between a node and the other nodes. The client still reaches the node.
    pub fn isolate(&self, node: usize) {
        let others: Vec<_> = (1..=self.nodes).filter(|other| *other != node).collect();
        self.partition(&[node], &others);
    }

    /// Drops the TCP packets that one node sends to a port of another, as a wrong egress rule would.
    pub fn block_port(&self, from: usize, to: usize, port: u16) {
        let rule = format!("ip daddr {} tcp dport {port} drop", Self::address(to));
        let chain = format!("chain out {{ type filter hook output priority 0; {rule}; }}");
        self.run_in(from, &["nft", "-f", "-"], &format!("table ip egress {{\n{chain}\n}}\n"));
    }

    /// Limits the traffic to a node to a rate such as `8mbit`.
    pub fn limit_rate(&self, node: usize, rate: &str) -> Result<(), String> {
        let command =
            format!("qdisc replace dev to-{node} root tbf rate {rate} burst 32k latency 500ms\n");
        run("tc", &["-netns", &self.namespace("hub"), "-batch", "-"], &command)
    }

    /// Runs a command in a node's namespace.
    pub fn run_in(&self, node: usize, command: &[&str], input: &str) {
        let namespace = self.namespace(&node.to_string());
        let arguments = [&["netns", "exec", &namespace], command].concat();
        run("ip", &arguments, input).expect("the command succeeds");
    }

    /// Removes all partitions.
    pub fn heal(&self) {
        println!("heal");
        self.nft("flush set bridge cuts pairs\n").expect("links can be healed");
    }

    fn nft(&self, rules: &str) -> Result<(), String> {
        let hub = format!("--net={NAMESPACES}/{}", self.namespace("hub"));
        run("nsenter", &[&hub, "--", "nft", "-f", "-"], rules)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        if !self.owned {
            return;
        }
        let members = (1..=self.nodes).chain([CLIENT]).map(|member| member.to_string());
        for member in members.chain(["hub".to_owned()]) {
            run("ip", &["netns", "del", &self.namespace(&member)], "").ok();
        }
    }
}

fn run(program: &str, arguments: &[&str], input: &str) -> Result<(), String> {
    let failed = |error: &dyn std::fmt::Display| format!("{program} {arguments:?}: {error}");
    let mut child = Command::new(program)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| failed(&error))?;
    if let Some(mut stdin) = child.stdin.take() {
        stdin.write_all(input.as_bytes()).map_err(|error| failed(&error))?;
    }
    let output = child.wait_with_output().map_err(|error| failed(&error))?;
    if output.status.success() {
        Ok(())
    } else {
        Err(failed(&String::from_utf8_lossy(&output.stderr).trim()))
    }
}
