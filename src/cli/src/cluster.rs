//! `cluster`: manages the gateway's nodes.

use clap::{Args, Subcommand};
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::{Value, json};

use super::output::{Column, Format};
use super::{Call, Connection, Exit, Failure, Session, amount, output, recover, upgrade};

/// Arguments of `cluster`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Show the nodes, the leader and what blocks an upgrade; exits with status 6 if there is no leader
    Status,
    /// Show each node's uptime, disk, clock and certificates
    Vitals,
    /// Show each node's last and next backup
    Backups {
        /// Save a backup on the nodes first, and wait for it to finish
        #[arg(long)]
        now: bool,
    },
    /// Create a new cluster from a stopped node's data after permanent quorum loss; runs offline
    Recover(recover::Arguments),
    /// Finish an upgrade; older builds can't rejoin afterwards
    Upgrade {
        /// Proceed without this member, which is down and either permanently lost or will return with a newer
        /// build; can be repeated
        #[arg(long, value_name = "NODE", value_delimiter = ',')]
        without: Vec<String>,
    },
    /// Start delivery and mesh observation on a restored cluster; `cluster status` lists what the backup may be missing
    Release,
    /// Show the cluster-wide settings, or change the specified ones
    Settings(upgrade::Changes),
    /// Bootstrap a cluster from a waiting node's configuration (PEAT_BOOTSTRAP=wait)
    Init,
    /// Join a waiting node to the cluster whose members are at these addresses (PEAT_BOOTSTRAP=wait)
    Join {
        /// Peer addresses of existing members, as host:port
        #[arg(required = true, value_name = "ADDRESS", value_delimiter = ',')]
        addresses: Vec<String>,
    },
    /// Add a waiting node as a learner; it is promoted to voter after catching up
    Add {
        /// Peer address of the node, as host:port
        #[arg(value_name = "ADDRESS")]
        peer_address: String,
        /// Keep the node a learner until `cluster promote`
        #[arg(long)]
        learner_only: bool,
        #[command(flatten)]
        expected: Expected,
    },
    /// Promote a learner that has caught up to voter
    Promote {
        /// Node ID or name, as shown by `cluster status`
        node: String,
        /// Remove this member in the same membership change, replacing it with the promoted node
        #[arg(long, value_name = "NODE")]
        replaces: Option<String>,
        #[command(flatten)]
        expected: Expected,
    },
    /// Permanently remove a node; its process exits and its ID can't be reused
    Remove {
        /// Node ID or name, as shown by `cluster status`
        node: String,
        /// Remove the node even if the remaining reachable voters don't form a quorum
        #[arg(long, requires = "reason")]
        force: bool,
        /// Reason for forcing the removal, recorded in the audit log
        #[arg(long, requires = "force", value_name = "WHY")]
        reason: Option<String>,
        #[command(flatten)]
        expected: Expected,
    },
    /// Transfer leadership to another node
    Transfer {
        /// New leader; defaults to the voter with the most up-to-date log
        #[arg(long, value_name = "NODE")]
        to: Option<String>,
        #[command(flatten)]
        expected: Expected,
    },
}

#[derive(Args, Debug)]
struct Expected {
    /// Fail unless the current membership, as shown by `cluster status`, matches this value
    #[arg(long, value_name = "MEMBERSHIP")]
    expect: Option<u64>,
}

const COLUMNS: &[Column] = &[
    ("NODE", "/node_id"),
    ("NAME", "/name"),
    ("ADDRESS", "/address"),
    ("PEER", "/peer_address"),
    ("ROLE", "/role"),
    ("VOTER", "/voter"),
    ("LAG", "/lag"),
    ("MATCHED", "/matched_index"),
    ("CONTACT MS", "/last_contact_ms"),
    ("REACHABLE", "/reachable"),
    ("TERM", "/term"),
    ("APPLIED", "/applied_index"),
    ("BUILD", "/build_version"),
    ("SUPPORTS", "/supports"),
    ("STATE HASH", "/state_hash"),
    ("ALARMS", "/alarm_codes"),
    ("STOP", "/stop/verdict"),
];

const CHANGED: &[Column] = &[("NODE", "/node_id"), ("MEMBERSHIP", "/membership")];

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let Arguments { connection, verb } = arguments;
    if let Verb::Recover(recover) = verb {
        // This is the only subcommand that doesn't contact a node.
        return recover::run(recover, connection.format());
    }
    let session = connection.open(&Process)?;
    let members = &["cluster", "members"];
    let call = match verb {
        Verb::Recover(_) => return Ok(()),
        Verb::Status => return status(&session).await,
        Verb::Vitals => return super::vitals::vitals(&session).await,
        Verb::Backups { now } => return super::vitals::backups(&session, now).await,
        Verb::Upgrade { without } => {
            let mut ids = Vec::new();
            for node in &without {
                ids.push(node_id(&session, node).await?);
            }
            return upgrade::upgrade(&session, &ids).await;
        }
        Verb::Settings(changes) => return upgrade::settings(&session, changes).await,
        Verb::Release => Call::new(Method::POST, &["cluster", "release"]),
        Verb::Init => Call::new(Method::POST, &["cluster", "init"]),
        Verb::Join { addresses } => {
            Call::new(Method::POST, &["cluster", "join"]).body(json!({ "addresses": addresses }))
        }
        Verb::Add { peer_address, learner_only, expected } => Call::new(Method::POST, members)
            .body(json!({ "peer_address": peer_address, "learner_only": learner_only }))
            .revision(expected.expect),
        Verb::Promote { node, replaces, expected } => {
            let node = node_id(&session, &node).await?;
            let replaces = match replaces {
                Some(old) => Some(node_id(&session, &old).await?),
                None => None,
            };
            Call::new(Method::POST, &["cluster", "members", &node, "promote"])
                .body(json!({ "replaces": replaces }))
                .revision(expected.expect)
        }
        Verb::Remove { node, force, reason, expected } => {
            let node = node_id(&session, &node).await?;
            Call::new(Method::DELETE, &["cluster", "members", &node])
                .body(json!({ "force": force, "reason": reason }))
                .revision(expected.expect)
        }
        Verb::Transfer { to, expected } => {
            let to = match to {
                Some(node) => Some(node_id(&session, &node).await?),
                None => None,
            };
            Call::new(Method::POST, &["cluster", "transfer"])
                .body(json!({ "to": to }))
                .revision(expected.expect)
        }
    };
    let changed = session.client.call(call).await?.body;
    if changed.is_null() {
        return Ok(());
    }
    Ok(output::write(&session.record(CHANGED, &changed))?)
}

/// Resolves a node name or ID to the ID.
async fn node_id(session: &Session, name: &str) -> Result<String, Failure> {
    if name.len() == 16 && name.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(name.to_ascii_lowercase());
    }
    let cluster = session.client.call(Call::get(&["cluster"])).await?.body;
    let nodes = cluster.get("nodes").and_then(Value::as_array).cloned().unwrap_or_default();
    let ids: Vec<String> = nodes
        .iter()
        .filter(|node| node.get("name").and_then(Value::as_str) == Some(name))
        .filter_map(|node| node.get("node_id").and_then(Value::as_str).map(str::to_owned))
        .collect();
    match ids.as_slice() {
        [id] => Ok(id.clone()),
        [] => Err(Failure::new(
            Exit::NotFound,
            format!("no member is named {name:?}; see `peat-gateway cluster status`"),
        )),
        several => Err(Failure::new(
            Exit::Refused,
            format!(
                "several members are named {name:?}; specify one by ID: {}",
                several.join(", ")
            ),
        )),
    }
}

async fn status(session: &Session) -> Result<(), Failure> {
    let cluster = session.client.call(Call::get(&["cluster"])).await?.body;
    let text = match (session.format, cluster.get("nodes").and_then(Value::as_array)) {
        (Format::Table, Some(nodes)) => {
            let about: &[Column] = &[
                ("cluster", "/cluster_id"),
                ("leader", "/leader"),
                ("membership", "/membership"),
                ("joint", "/joint"),
                ("version", "/version"),
            ];
            let mut text = session.record(about, &cluster);
            text.push_str(&cluster.get("upgrade").map(upgrade::waits_for).unwrap_or_default());
            text.push_str(&held(&cluster));
            text.push('\n');
            let rows: Vec<Value> = nodes.iter().map(with_alarm_codes).collect();
            text.push_str(&session.rows(COLUMNS, &rows));
            text.push_str(&alarms(nodes));
            text.push_str(&problems(nodes));
            text.push_str(&removed(session, &cluster));
            text
        }
        _ => output::json(&cluster),
    };
    output::write(&text)?;
    match cluster.get("leader") {
        Some(Value::String(_)) => Ok(()),
        _ => Err(Failure::new(Exit::Unavailable, "the cluster has no leader")),
    }
}

/// Explains that a restored cluster is waiting to be released, and lists what to check first.
fn held(cluster: &Value) -> String {
    let restored = &cluster["restored"];
    if restored["held"] != true {
        return String::new();
    }
    let as_of = restored["as_of"].as_u64().map_or_else(|| "-".to_owned(), amount::format_timestamp);
    let unknown = restored["unknown"].as_array().into_iter().flatten();
    let lines: String =
        unknown.map(|what| format!("  {}\n", output::full_cell(Some(what)))).collect();
    format!(
        "restored from a backup as of {as_of}: delivery and mesh observation are paused until `peat-gateway cluster \
         release`. The backup doesn't record:\n{lines}"
    )
}

/// Returns the nodes' problems, one per line.
fn problems(nodes: &[Value]) -> String {
    let wrong = nodes.iter().filter(|node| node["problem"].is_string()).map(|node| {
        let text = |field: &str| output::full_cell(node.get(field));
        format!("node {}: {}\n", text("node_id"), text("problem"))
    });
    let lines: String = wrong.collect();
    if lines.is_empty() { lines } else { format!("\n{lines}") }
}

fn removed(session: &Session, cluster: &Value) -> String {
    const REMOVED: &[Column] = &[
        ("REMOVED NODE", "/node_id"),
        ("NAME", "/name"),
        ("PEER", "/peer_address"),
        ("REMOVED AT", "/removed_at"),
    ];
    match cluster.get("removed").and_then(Value::as_array) {
        Some(nodes) if !nodes.is_empty() => format!("\n{}", session.rows(REMOVED, nodes)),
        _ => String::new(),
    }
}

/// Returns the node with its alarm codes joined into one field, for the table.
fn with_alarm_codes(node: &Value) -> Value {
    let mut node = node.clone();
    let alarms = node["alarms"].as_array();
    let codes: Vec<&str> =
        alarms.into_iter().flatten().filter_map(|alarm| alarm["code"].as_str()).collect();
    node["alarm_codes"] =
        Value::from(if codes.is_empty() { "-".to_owned() } else { codes.join(",") });
    node
}

/// Returns the nodes' alarms, one per line, to print below the table.
fn alarms(nodes: &[Value]) -> String {
    let mut lines = String::new();
    for node in nodes {
        for alarm in node["alarms"].as_array().into_iter().flatten() {
            let field = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            let (name, code, detail) =
                (field(&node["name"]), field(&alarm["code"]), field(&alarm["detail"]));
            lines.push_str(&format!("{name}: {code}: {detail}\n"));
        }
    }
    if lines.is_empty() { lines } else { format!("\n{lines}") }
}
