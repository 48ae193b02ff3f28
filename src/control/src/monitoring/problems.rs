//! The one list of problems, which `/problems`, the overview, notifiers and the metrics all show (ADR 0068).
//!
//! ```text
//!   this node's registry: organizations, cluster ─┐
//!   every member's own problems, or its silence ──┴─► one entry per cause
//! ```

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_api_types::OpenProblem;
use peat_gateway_cluster::MemberResponse;
use peat_gateway_host::internal::Details;
use peat_gateway_host::problems::{Problem, ProblemKind, ProblemRegistry, Scope, TenantProblem};
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::access::Operation;
use crate::cluster::vitals::Nodes;

/// The query to which a member responds with its [`NodeProblem`]s, as a JSON string.
pub const PROBLEMS_QUERY: &str = "Problems";
/// The path of the admin UI.
const UI_PATH: &str = "/_";

/// A problem of one member. Other builds read it, so new fields must be optional.
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeProblem {
    kind: String,
    subject: String,
    message: String,
    title: Option<String>,
    since: Option<u64>,
}

impl From<Problem> for NodeProblem {
    fn from(Problem { kind, subject, message, details, .. }: Problem) -> Self {
        Self {
            kind: kind.name.to_owned(),
            subject,
            message,
            title: details.title,
            since: details.since,
        }
    }
}

/// An entry of the list.
#[derive(Clone, Debug)]
pub struct Entry {
    /// What callers see.
    pub view: OpenProblem,
    /// What notifiers need besides.
    pub details: Details,
}

impl Entry {
    fn new(org: &str, app: Option<&str>, node: Option<&str>, problem: Problem) -> Self {
        let Problem { kind, subject, message, details, .. } = problem;
        let (cause, remedy) = message
            .rsplit_once("; ")
            .filter(|(_, last)| is_sentence(last))
            .unwrap_or((&message, kind.guide.remedy));
        let owner = match (org, app) {
            ("", _) if kind.guide.page == "/notifiers" => "/cluster".to_owned(),
            ("", _) => String::new(),
            (org, None) => format!("/orgs/{org}"),
            (org, Some(app)) => format!("/orgs/{org}/formations/{app}"),
        };
        let page = details.page.clone().unwrap_or_else(|| format!("{owner}{}", kind.guide.page));
        let title = details.title.as_deref().unwrap_or(kind.guide.title);
        let mut view = OpenProblem::default();
        view.title = match (node, org, app, &details.title) {
            (Some(node), ..) if kind == ProblemKind::NODE_DOWN => format!("{node} is down"),
            (Some(node), ..) => format!("{node}: {title}"),
            (None, "", ..) | (None, .., Some(_)) => title.to_owned(),
            (None, org, None, None) => format!("{org}: {title}"),
            (None, org, Some(app), None) => format!("{org}/{app}: {title}"),
        };
        view.org_id = org.to_owned();
        view.app_id = app.map(Into::into);
        view.node = node.map(Into::into);
        view.cause = cause.to_owned();
        view.remedy = remedy.to_owned();
        view.link = format!("{UI_PATH}{page}");
        view.critical = details.is_critical
            || [ProblemKind::ALARM, ProblemKind::NODE_DOWN, ProblemKind::RESTORED].contains(&kind);
        view.message = if remedy == kind.guide.remedy && !message.ends_with(remedy) {
            format!("{message}; {remedy}")
        } else {
            message.clone()
        };
        view.kind = kind.name.to_owned();
        view.subject = subject;
        view.since = details.since.unwrap_or_default();
        Self { view, details }
    }

    /// Whether the problem still exists, instead of only saying how it ended.
    pub fn is_open(&self) -> bool {
        self.details.ending.is_none()
    }

    /// Returns the operation that allows seeing the problem.
    pub(crate) fn operation(&self) -> Operation {
        let permission = ProblemKind::named(&self.view.kind).guide.permission;
        match Operation::ALL.iter().find(|operation| operation.permission() == permission) {
            // Whoever monitors the cluster sees its problems, unless they name tokens.
            Some(&operation)
                if !self.view.org_id.is_empty() || operation == Operation::ReadAccess =>
            {
                operation
            }
            _ => Operation::ReadCluster,
        }
    }
}

/// Whether the text after a semicolon is a clause of its own, and not the end of a list in parentheses.
fn is_sentence(text: &str) -> bool {
    text.matches('(').count() == text.matches(')').count()
}

fn stamped(registry: &ProblemRegistry, org: Option<&str>, mut problem: Problem) -> Problem {
    problem.details.since = Some(registry.since(org, &problem));
    problem
}

/// Returns the problems of this node alone, with their start times.
pub fn of_node(registry: &ProblemRegistry) -> Vec<Problem> {
    let public = registry.current(|kind| kind.scope == Scope::Node);
    let further = registry.of_tenants(|one| {
        one.problem.kind.scope == Scope::Node && one.problem.details.ending.is_none()
    });
    let public = public.into_iter().map(|problem| stamped(registry, None, problem));
    public.chain(further.into_iter().map(|one| stamped(registry, Some(""), one.problem))).collect()
}

/// Returns the problems of the organizations and the cluster, as this node knows them, and how former ones ended.
pub fn shared(registry: &ProblemRegistry) -> Vec<Entry> {
    let of_tenants = registry.of_tenants(|one| one.problem.kind.scope == Scope::Cluster);
    let cause = |one: &TenantProblem| {
        Some((one.org.clone(), one.app.clone(), one.problem.details.shared_cause?))
    };
    let critical = of_tenants.iter().filter(|one| one.problem.details.is_critical);
    let explained: BTreeSet<_> = critical.filter_map(cause).collect();
    let mut entries = Vec::new();
    for mut one in of_tenants {
        if !one.problem.details.is_critical
            && cause(&one).is_some_and(|cause| explained.contains(&cause))
        {
            one.problem.details.ending.get_or_insert("superseded");
        }
        let problem = stamped(registry, Some(&one.org), one.problem);
        entries.push(Entry::new(&one.org, one.app.as_deref(), None, problem));
    }
    let of_cluster = registry.current(|kind| kind.scope == Scope::Cluster && !kind.is_summary());
    entries.extend(
        of_cluster.into_iter().map(|one| Entry::new("", None, None, stamped(registry, None, one))),
    );
    entries
}

/// Returns the problems of every member. One that doesn't respond is a problem itself.
pub(crate) async fn of_members(
    nodes: &Nodes,
    registry: &ProblemRegistry,
) -> Result<Vec<Entry>, Error> {
    let members = nodes.query_all::<Vec<NodeProblem>>(PROBLEMS_QUERY).await?.value;
    // The registry remembers since when this node has found each member down.
    let down = members.iter().filter_map(|member| {
        let message = format!("the node doesn't respond: {}", member.answer.as_ref().err()?);
        Some((member.name.clone(), message))
    });
    let mut down = registry.nodes_down(down.collect());
    let mut entries = Vec::new();
    for MemberResponse { node_id, name, answer } in members {
        let problems = answer.into_iter().flatten().map(|one| {
            let mut problem =
                Problem::new(ProblemKind::named(&one.kind), one.message).about(one.subject);
            problem.details.title = one.title;
            problem.details.since = one.since;
            (problem, one.kind)
        });
        let down =
            down.remove(&name).map(|problem| (problem, ProblemKind::NODE_DOWN.name.to_owned()));
        for (mut problem, kind) in problems.chain(down) {
            if problem.kind.guide.page == "/cluster" {
                problem.details.page = Some(format!("/cluster/members/{node_id}"));
            }
            let mut entry = Entry::new("", None, Some(&name), problem);
            entry.view.kind = kind;
            entries.push(entry);
        }
    }
    Ok(merged(entries))
}

/// Lets the oldest report of a problem that several members have in the same words stand for all of them.
fn merged(entries: Vec<Entry>) -> Vec<Entry> {
    let mut groups = BTreeMap::<_, Vec<Entry>>::new();
    for entry in entries {
        let OpenProblem { kind, subject, node, message, .. } = &entry.view;
        let cause = match ProblemKind::named(kind) {
            ProblemKind::NODE_DOWN => node.clone(),
            // Each node says when it last saw the token.
            ProblemKind::ADMIN_TOKEN_USED => None,
            _ => Some(message.clone()),
        };
        groups.entry((kind.clone(), subject.clone(), cause)).or_default().push(entry);
    }
    for group in groups.values_mut().filter(|group| group.len() > 1) {
        let nodes = BTreeSet::from_iter(group.iter().filter_map(|one| one.view.node.clone()));
        let nodes = Vec::from_iter(nodes).join(", ");
        group.sort_by_key(|one| one.view.since);
        group[1..].iter_mut().for_each(|one| one.details.ending = Some("superseded"));
        let view = &mut group[0].view;
        let title = view.title.split_once(": ").map_or(view.title.as_str(), |(_, title)| title);
        view.title = format!("{nodes}: {title}");
        view.message = format!("on {nodes}: {}", view.message);
    }
    groups.into_values().flatten().collect()
}
