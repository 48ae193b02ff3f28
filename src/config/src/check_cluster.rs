//! Validates the cluster settings.

use std::net::Ipv6Addr;
use std::time::Duration;

use super::Cluster;
use super::check::check_cluster_token;
use super::check_keys::is_private;
use super::raw::RawConfig;

/// Maximum number of initial members. A larger cluster is grown from a smaller one.
const INITIAL_PEERS_MAX: usize = 9;
/// Maximum election timeout. With a longer one, every client would time out during a failover.
const ELECTION_TIMEOUT_MAX: Duration = Duration::from_secs(60);

impl Cluster {
    /// Returns whether this node is configured with peers or listens for them.
    pub fn has_peers(&self) -> bool {
        self.peer_bind.is_some()
            || [&self.initial_peers, &self.join, &self.discover].iter().any(|list| !list.is_empty())
    }
}

/// `is_new` means that the data directory is empty. The list of initial members applies only in that case.
pub(super) fn cluster(given: &mut RawConfig, cluster: &Cluster, is_new: bool) {
    bootstrap(given, cluster);
    peers(given, cluster, is_new);
    if let Some(token) = &cluster.token
        && let Err(problem) = check_cluster_token(token)
    {
        given.problem(format!("cluster.token: {problem}"));
    }
    certificates(given, cluster);
    if !(4..=16_384).contains(&cluster.writes_in_flight_max) {
        given.problem(format!(
            "cluster.writes_in_flight_max: {} is not between 4 and 16384",
            cluster.writes_in_flight_max
        ));
    }
    for (key, entries) in [
        ("writes_waiting_per_org_max", cluster.writes_waiting_per_org_max),
        ("writes_waiting_max", cluster.writes_waiting_max),
        ("apply_lag_entries_max", cluster.apply_lag_entries_max),
    ] {
        if entries == 0 {
            given.problem(format!("cluster.{key}: must be at least 1"));
        }
    }
    timing(given, cluster);
}

fn bootstrap(given: &mut RawConfig, cluster: &Cluster) {
    if !["auto", "wait"].contains(&cluster.bootstrap.as_str()) {
        given.problem(format!(
            "cluster.bootstrap: {:?} is neither auto nor wait",
            cluster.bootstrap
        ));
    }
    let methods = [&cluster.initial_peers, &cluster.join, &cluster.discover];
    if methods.iter().filter(|method| !method.is_empty()).count() > 1 {
        given.problem(
            "cluster: PEAT_INITIAL_PEERS, PEAT_JOIN and PEAT_DISCOVER are mutually exclusive; set only \
             one"
                .into(),
        );
    }
    if cluster.stateful_set.is_some() {
        return stateful_set(given, cluster);
    }
    let expect = usize::try_from(cluster.expect).unwrap_or(usize::MAX);
    if !cluster.discover.is_empty() && !(1..=INITIAL_PEERS_MAX).contains(&expect) {
        given.problem(format!(
            "cluster.expect: must be between 1 and {INITIAL_PEERS_MAX} with PEAT_DISCOVER, not {expect}"
        ));
    }
    if cluster.discover.is_empty() && cluster.expect != 0 {
        given.problem("cluster.expect: set, but PEAT_DISCOVER is not".into());
    }
}

fn stateful_set(given: &mut RawConfig, cluster: &Cluster) {
    if cluster.discover.is_empty() {
        given.problem(
            "cluster.stateful_set: set PEAT_DISCOVER to the headless Service, as host:port".into(),
        );
    }
    if !cluster.kubernetes_url.as_deref().is_some_and(is_private) {
        given.problem(
            "cluster.stateful_set: set PEAT_KUBERNETES_URL, usually to https://kubernetes.default.svc; http:// is for \
             loopback only".into(),
        );
    }
    for (variable, is_set) in [
        ("PEAT_EXPECT", cluster.expect != 0),
        ("PEAT_BOOTSTRAP", cluster.bootstrap == "wait"),
        ("PEAT_MANUAL_PROMOTION", cluster.manual_promotion),
        ("PEAT_JOIN_LEARNER_ONLY", cluster.join_learner_only),
    ] {
        if is_set {
            given.problem(format!(
                "cluster.stateful_set: the StatefulSet determines the voters; unset {variable}"
            ));
        }
    }
}

fn peers(given: &mut RawConfig, cluster: &Cluster, is_new: bool) {
    if cluster.has_peers() && cluster.token.is_none() && !given.has("cluster.token") {
        given.problem("cluster.token: a node with peers requires PEAT_CLUSTER_TOKEN".into());
    }
    let Some(bind) = cluster.peer_bind else {
        let waits = cluster.bootstrap == "wait";
        if (cluster.has_peers() || waits) && !given.has("cluster.peer_bind") {
            given.problem(
                "cluster.initial_peers, join, discover or bootstrap=wait: set, but PEAT_PEER_BIND is not"
                    .into(),
            );
        }
        return;
    };
    let own = cluster.peer_address.clone().unwrap_or_else(|| bind.to_string());
    if cluster.peer_address.is_none() && (bind.ip().is_unspecified() || bind.port() == 0) {
        given.problem(format!(
            "cluster.peer_address: the other nodes can't reach {bind}; set PEAT_PEER_ADDRESS"
        ));
    }
    let others = cluster.join.iter().chain(&cluster.discover);
    let addresses = cluster.initial_peers.iter().chain(cluster.peer_address.as_ref()).chain(others);
    for address in addresses {
        if !is_host_port(address) {
            given.problem(format!("cluster: {address:?} is not host:port"));
        }
    }
    if is_new && !cluster.initial_peers.is_empty() && !cluster.initial_peers.contains(&own) {
        let similar = cluster.initial_peers.iter().find(|peer| peer.eq_ignore_ascii_case(&own));
        let hint =
            similar.map(|peer| format!("; it is listed as {peer}: use the same case in both"));
        given.problem(format!(
            "cluster.initial_peers: this node's own address {own} is missing{}",
            hint.unwrap_or_default()
        ));
    }
    let mut unique = cluster.initial_peers.clone();
    unique.sort();
    unique.dedup();
    if unique.len() != cluster.initial_peers.len() {
        given.problem("cluster.initial_peers: an address is listed twice".into());
    }
    if unique.len() > INITIAL_PEERS_MAX {
        given.problem(format!(
            "cluster.initial_peers: more than {INITIAL_PEERS_MAX} initial members"
        ));
    }
}

/// Returns whether `text` is `host:port`, with no scheme or path. An IPv6 address must be in brackets.
fn is_host_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let address = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_host = match address {
        // An interface name follows the `%`.
        Some(address) => address.split('%').next().is_some_and(|a| a.parse::<Ipv6Addr>().is_ok()),
        None => !host.is_empty() && host.chars().all(|c| c.is_alphanumeric() || "-._".contains(c)),
    };
    is_host && port.parse::<u16>().is_ok_and(|port| port > 0)
}

fn certificates(given: &mut RawConfig, cluster: &Cluster) {
    let files = [&cluster.peer_ca, &cluster.peer_cert, &cluster.peer_key];
    let set = files.iter().filter(|file| file.is_some()).count();
    if set != 0 && set != files.len() {
        given.problem(
            "cluster: PEAT_PEER_CA, PEAT_PEER_CERT and PEAT_PEER_KEY must be used together; set all or none"
                .into(),
        );
    }
    if set == 0 && cluster.peer_bind.is_some_and(|bind| !bind.ip().is_loopback()) {
        given.problem(
            "cluster.peer_bind: a non-loopback peer address requires PEAT_PEER_CA, PEAT_PEER_CERT \
             and PEAT_PEER_KEY"
                .into(),
        );
    }
}

fn timing(given: &mut RawConfig, cluster: &Cluster) {
    let heartbeat = cluster.heartbeat_ms;
    let min = cluster.election_timeout_ms_min;
    let max = cluster.election_timeout_ms_max;
    if heartbeat == 0 || min < heartbeat.saturating_mul(2) || max <= min {
        given.problem(format!(
            "cluster: heartbeat {heartbeat} ms, election timeout {min} to {max} ms: the heartbeat must be \
             greater than 0, the minimum timeout at least twice the heartbeat, and the maximum greater than \
             the minimum"
        ));
    }
    if Duration::from_millis(max) > ELECTION_TIMEOUT_MAX {
        given.problem(format!(
            "cluster.election_timeout_ms_max: {max} exceeds the maximum of {}",
            ELECTION_TIMEOUT_MAX.as_millis()
        ));
    }
    if cluster.snapshot_entries < 100 {
        given.problem("cluster.snapshot_entries: must be at least 100".into());
    }
}
