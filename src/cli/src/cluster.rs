//! `cluster`: manages the gateway's nodes.

use std::time::Duration;

use clap::{Args, Subcommand};
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::query::InitQuery;
use peat_gateway_api_types::{
    AlarmView, ClusterView, HealthView, JoinRequest, MemberHealth, MembershipChangedView,
    NewMember, NodeView, Promotion, Removal, RemovedView, RestoredView, Transfer,
};
use peat_gateway_client::requests;
use peat_gateway_config::Process;
use peat_gateway_config::duration::seconds_within;
use serde_json::{Value, json};

use super::fields::{columns, field};
use super::node_names::node_id;
use super::output::{Column, Format};
use super::promotion::PendingPromotion;
use super::{
    Connection, Context, Exit, Failure, amount, clock, output, recover, release, upgrade, verify,
    vitals, wait,
};
use crate::installed::SnapshotSource;

/// The field that `status` adds to a node whose `/health` has problems.
const HEALTH_PROBLEMS: &str = "health_problems";

/// Arguments of `cluster`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    verb: Verb,
}

impl Arguments {
    /// Returns the snapshot that a recovery reads, and its data directory.
    pub(crate) fn snapshot_source(&mut self) -> Result<Option<SnapshotSource<'_>>, Failure> {
        let Verb::Recover(arguments) = &mut self.verb else { return Ok(None) };
        arguments.snapshot_source()
    }
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Show the nodes, the leader and what blocks an upgrade; exits with status 6 if there is no leader
    Status,
    /// Wait until all nodes are voters, healthy and reachable at their URLs, then show the status; exits with
    /// status 1 if they aren't in time
    Verify(verify::Arguments),
    /// Show each node's uptime, disk, clock and certificates
    Vitals,
    /// Show each node's last and next backup
    Backups {
        /// Save a backup on the nodes first, and wait for it to finish
        #[arg(long)]
        now: bool,
    },
    /// Create a new cluster from a stopped node's data after corruption or permanent quorum loss; runs offline
    Recover(recover::Arguments),
    /// Finish an upgrade; older builds can't rejoin afterwards
    Upgrade {
        /// Proceed without this member, which is down and either permanently lost or will return with a newer
        /// build; can be repeated
        #[arg(long, value_name = "NODE", value_delimiter = ',')]
        without: Vec<String>,
    },
    /// Start delivery and mesh observation on a restored cluster; `cluster status` lists what the backup may be missing
    Release(release::Arguments),
    /// Resolve a jump of the clock, after the alarm `clock_jumped` or `clock_ahead`
    #[command(subcommand)]
    Clock(clock::Verb),
    /// Show the cluster-wide settings, or change the specified ones
    Settings(upgrade::Changes),
    /// Bootstrap a cluster from a waiting node's configuration (PEAT_BOOTSTRAP=wait)
    Init {
        /// Declare the node's cluster to be separate from this one, which its problem `other_cluster` names
        #[arg(long, value_name = "ID", value_delimiter = ',')]
        ignore_cluster: Vec<String>,
    },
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
        /// Wait this long, such as 10m, for the node to join, catch up and become a voter, also across a leader change
        #[arg(long, value_name = "TIME", value_parser = seconds_within(0..=wait::SECS_MAX))]
        wait: Option<u64>,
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

const COLUMNS: &[Column] = columns! { NodeView:
    ("NODE", node_id),
    ("NAME", name),
    ("ADDRESS", address),
    ("PEER", peer_address),
    ("ROLE", role),
    ("VOTER", voter),
    ("LAG", lag),
    ("MATCHED", matched_index),
    ("CONTACT MS", last_contact_ms),
    ("REACHABLE", reachable),
    ("TERM", term),
    ("APPLIED", applied_index),
    ("BUILD", build_version),
    ("SUPPORTS", supports),
    ("STATE HASH", state_hash),
    ("ALARMS", alarms),
    ("STOP", stop.verdict),
};

const CHANGED: &[Column] = columns! { MembershipChangedView:
    ("NODE", node_id),
    ("MEMBERSHIP", membership),
};

const SUMMARY: &[Column] = columns! { ClusterView:
    ("cluster", cluster_id),
    ("leader", leader),
    ("membership", membership),
    ("joint", joint),
    ("version", version),
};

const REMOVED: &[Column] = columns! { RemovedView:
    ("REMOVED NODE", node_id),
    ("NAME", name),
    ("PEER", peer_address),
    ("REMOVED AT", removed_at),
};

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
    let context = connection.connect(&Process)?;
    let (request, expected) = match verb {
        Verb::Recover(_) => return Ok(()),
        Verb::Status => return status(&context).await,
        Verb::Verify(arguments) => {
            verify::run(&context.client, &arguments).await?;
            return status(&context).await;
        }
        Verb::Vitals => return vitals::vitals(&context).await,
        Verb::Backups { now } => return vitals::backups(&context, now).await,
        Verb::Upgrade { without } => {
            let mut ids = Vec::new();
            for node in &without {
                ids.push(node_id(&context, node).await?);
            }
            return upgrade::upgrade(&context, ids).await;
        }
        Verb::Settings(changes) => return upgrade::settings(&context, changes).await,
        Verb::Release(arguments) => return release::run(&context, arguments).await,
        Verb::Clock(verb) => return clock::run(&context, verb).await,
        Verb::Init { ignore_cluster } => {
            let mut query = InitQuery::default();
            query.ignore_cluster = (!ignore_cluster.is_empty()).then(|| ignore_cluster.join(","));
            return context.execute(requests::init_cluster().query(&query)).await;
        }
        Verb::Join { addresses } => {
            return context.execute(requests::join_cluster(&JoinRequest { addresses })).await;
        }
        Verb::Add { peer_address, learner_only, expected } => {
            (requests::add_member(&NewMember { peer_address, learner_only }), expected)
        }
        Verb::Promote { node, replaces, wait: Some(secs), expected } => {
            let promotion = PendingPromotion {
                node: &node,
                replaces: replaces.as_deref(),
                expect: expected.expect,
            };
            let changed = promotion.complete(&context, Duration::from_secs(secs)).await?;
            return context.print_record(CHANGED, &json!(changed));
        }
        Verb::Promote { node, replaces, wait: None, expected } => {
            let node = node_id(&context, &node).await?;
            let replaces = match replaces {
                Some(old) => Some(node_id(&context, &old).await?),
                None => None,
            };
            (requests::promote_member(node, &Promotion { replaces }), expected)
        }
        Verb::Remove { node, force, reason, expected } => {
            let node = node_id(&context, &node).await?;
            (requests::remove_member(node, &Removal { force, reason }), expected)
        }
        Verb::Transfer { to, expected } => {
            let to = match to {
                Some(node) => Some(node_id(&context, &node).await?),
                None => None,
            };
            (requests::transfer_leadership(&Transfer { to }), expected)
        }
    };
    context.show(request.if_match(expected.expect), CHANGED).await
}

/// Prints the status. It is needed most during an upgrade, so it decodes single fields and not the whole response,
/// which may be from a gateway of another version.
async fn status(context: &Context) -> Result<(), Failure> {
    let mut cluster = context.client.send(requests::get_cluster()).await?.into_json();
    if field!(ClusterView: leader).decode(&cluster).flatten().is_some() {
        add_health_problems(context, &mut cluster).await;
    }
    output::write(&match context.format {
        Format::Table => render_status(&cluster) + &release::describe_recovery_log(context).await,
        Format::Json => output::json(&cluster),
    })?;
    match field!(ClusterView: leader).decode(&cluster).flatten() {
        Some(_) => Ok(()),
        None => Err(Failure::new(Exit::Unavailable, describe_no_leader(&cluster))),
    }
}

/// Adds the problems in each member's `/health` to its entry.
async fn add_health_problems(context: &Context, cluster: &mut Value) {
    let members = match context.client.send(requests::list_member_health()).await {
        Ok(members) => members.into_json(),
        Err(error) => return eprintln!("warning: failed to read the nodes' health: {error}"),
    };
    let nodes = cluster.get_mut(field!(ClusterView: nodes).name()).and_then(Value::as_array_mut);
    for node in nodes.into_iter().flatten() {
        let id = field!(NodeView: node_id);
        let member =
            members.as_array().into_iter().flatten().find(|one| id.json(one) == id.json(node));
        let health = member.map(|member| field!(MemberHealth: health).json(member));
        let problems = health.and_then(|health| field!(HealthView: problems).decode(health));
        if let Some(problems) = problems
            && let Some(node) = node.as_object_mut()
        {
            node.insert(HEALTH_PROBLEMS.to_owned(), problems.into());
        }
    }
}

fn describe_no_leader(cluster: &Value) -> String {
    let nodes = field!(ClusterView: nodes).items(cluster).iter();
    let voters = nodes.filter(|node| field!(NodeView: voter).json(node) == true);
    let all = voters.clone().count();
    let up = voters.filter(|node| field!(NodeView: reachable).json(node) == true).count();
    if all == 0 || 2 * up > all {
        return "the cluster has no leader".to_owned();
    }
    format!(
        "the cluster has no leader and no quorum: {up} of {all} voters responded; restart or reconnect the others, \
         or see `peat-gateway cluster recover --help` if they are permanently lost"
    )
}

fn render_status(cluster: &Value) -> String {
    let nodes = field!(ClusterView: nodes).items(cluster);
    let mut text = output::record(Format::Table, SUMMARY, cluster);
    text.extend(
        field!(ClusterView: upgrade).decode(cluster).flatten().as_ref().map(upgrade::describe),
    );
    let restored = field!(ClusterView: restored).decode(cluster).flatten();
    text.extend(restored.as_ref().filter(|restored| restored.held).map(describe_hold));
    let rows: Vec<Value> = nodes.iter().map(with_alarm_codes).collect();
    let rows = crate::name_order::sorted(COLUMNS, &rows);
    let removed = match field!(ClusterView: removed).items(cluster) {
        [] => String::new(),
        removed => output::rows(Format::Table, REMOVED, removed),
    };
    let sections =
        [output::rows(Format::Table, COLUMNS, &rows), alarms(nodes), problems(nodes), removed];
    for section in sections.iter().filter(|section| !section.is_empty()) {
        text.push('\n');
        text.push_str(section);
    }
    text
}

/// Explains that a restored cluster is waiting to be released, and lists what to check first.
fn describe_hold(restored: &RestoredView) -> String {
    let as_of = restored.as_of.map_or_else(|| "-".to_owned(), amount::format_timestamp);
    let lines: String =
        restored.unknown.iter().map(|what| format!("  {}\n", replace_invisible(what))).collect();
    format!(
        "restored from a backup as of {as_of}: delivery and mesh observation are paused until `peat-gateway cluster \
         release`. The backup doesn't record:\n{lines}"
    )
}

/// Returns the nodes' problems, one per line.
fn problems(nodes: &[Value]) -> String {
    let line = |node: &Value| {
        let problem = field!(NodeView: problem).decode(node).flatten()?;
        Some(format!(
            "node {}: {}\n",
            field!(NodeView: node_id).text(node),
            replace_invisible(&problem)
        ))
    };
    nodes.iter().filter_map(line).collect()
}

fn alarms_of(node: &Value) -> Vec<AlarmView> {
    field!(NodeView: alarms).decode(node).unwrap_or_default()
}

/// Returns the node with its alarms replaced by their codes, for the table.
fn with_alarm_codes(node: &Value) -> Value {
    let codes: Vec<String> = alarms_of(node).into_iter().map(|alarm| alarm.code).collect();
    let mut node = node.clone();
    node[field!(NodeView: alarms).name()] = (!codes.is_empty()).then(|| codes.join(",")).into();
    node
}

/// Returns the nodes' alarms and health problems, one per line, to print below the table.
fn alarms(nodes: &[Value]) -> String {
    let mut lines = String::new();
    for node in nodes {
        let name = field!(NodeView: name).decode(node).unwrap_or_default();
        for AlarmView { code, detail } in alarms_of(node) {
            lines.push_str(&format!("{name}: {code}: {detail}\n"));
        }
        for problem in node[HEALTH_PROBLEMS].as_array().into_iter().flatten() {
            let problem = replace_invisible(problem.as_str().unwrap_or_default());
            lines.push_str(&format!("{name}: degraded: {problem}\n"));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_is_rendered_from_the_response_of_another_version() {
        // The first release has neither `restored` nor `stop`, and a later one may add a role.
        let text = render_status(&json!({
            "leader": "01",
            "upgrade": {"to": 4, "held_back_by": [], "automatic_in_ms": 1500},
            "nodes": [{
                "node_id": "01", "name": "a", "role": "witness", "problem": "slow",
                "alarms": [{"code": "no_space", "detail": "the disk is full"}],
            }],
            "removed": [],
        }));
        assert!(text.contains("upgrade to version 4 finishes in 2 s"), "{text}");
        let row = text.lines().find(|line| line.contains("witness")).unwrap();
        assert!(row.ends_with("no_space  -"), "{text}");
        assert!(text.ends_with("\n\na: no_space: the disk is full\n\nnode 01: slow\n"), "{text}");
    }
}
