//! The one list of problems, which `/problems`, the overview, notifiers and the metrics all show (ADR 0068).
//!
//! ```text
//!   this node's registry: organizations, cluster ─┐
//!   every member's own problems, or its silence ──┴─► one entry per cause
//! ```

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_api_types::OpenProblem;
use peat_gateway_cluster::MemberResponse;
use peat_gateway_host::problems::{
    Details, Diagnosis, Problem, ProblemKind, ProblemRegistry, Scope, TenantProblem,
};
use peat_gateway_state::ids::NodeId;
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::access::Operation;
use crate::cluster::vitals::Nodes;

/// The query to which a member responds with its [`NodeProblem`]s, as a JSON string.
pub const PROBLEMS_QUERY: &str = "Problems";
/// The path of the admin UI.
const UI_PATH: &str = "/_";

/// A problem of one member. Other builds read it, so new fields must be optional.
///
/// Nodes of 0.1.1 send and read only `message`. All of theirs is shown as the cause, because a message can quote text that
/// looks like a remedy.
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeProblem {
    kind: String,
    subject: String,
    message: String,
    cause: Option<String>,
    remedy: Option<String>,
    title: Option<String>,
    since: Option<u64>,
}

impl From<Problem> for NodeProblem {
    fn from(problem: Problem) -> Self {
        let Diagnosis { cause, remedy } = problem.diagnosis();
        let Problem { kind, subject, message, details, .. } = problem;
        Self {
            kind: kind.name.to_owned(),
            subject,
            message,
            cause: Some(cause),
            remedy,
            title: details.title,
            since: details.since,
        }
    }
}

impl NodeProblem {
    fn into_problem(self) -> Problem {
        let diagnosis =
            Diagnosis { cause: self.cause.unwrap_or(self.message), remedy: self.remedy };
        let mut problem =
            Problem::diagnosed(ProblemKind::named(&self.kind), diagnosis).about(self.subject);
        problem.details.title = self.title;
        problem.details.since = self.since;
        problem
    }
}

/// One member's report of a problem.
struct Report {
    node_id: NodeId,
    node: String,
    /// The kind's name, which may be one that this build doesn't know.
    kind: String,
    problem: Problem,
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
    /// Describes a problem of an organization, or of the platform if `org` is empty.
    fn new(org: &str, app: Option<&str>, problem: Problem) -> Self {
        let Diagnosis { cause, remedy } = problem.diagnosis();
        let Problem { kind, subject, details, .. } = problem;
        let remedy = remedy.unwrap_or_else(|| kind.guide.remedy.to_owned());
        let owner = match (org, app) {
            ("", _) if ["/audit", "/notifiers"].contains(&kind.guide.page) => "/cluster".to_owned(),
            ("", _) => String::new(),
            (org, None) => format!("/orgs/{org}"),
            (org, Some(app)) => format!("/orgs/{org}/formations/{app}"),
        };
        let page = details.page.clone().unwrap_or_else(|| format!("{owner}{}", kind.guide.page));
        let title = details.title.as_deref().unwrap_or(kind.guide.title);
        let mut view = OpenProblem::default();
        view.title = match (org, app, &details.title) {
            ("", ..) | (.., Some(_)) => title.to_owned(),
            (org, None, None) => format!("{org}: {title}"),
            (org, Some(app), None) => format!("{org}/{app}: {title}"),
        };
        view.org_id = org.to_owned();
        view.app_id = app.map(Into::into);
        view.message = Diagnosis::new(&cause, &remedy).to_string();
        view.cause = cause;
        view.remedy = remedy;
        view.link = format!("{UI_PATH}{page}");
        view.critical = details.is_critical
            || [ProblemKind::ALARM, ProblemKind::NODE_DOWN, ProblemKind::RESTORED].contains(&kind);
        view.kind = kind.name.to_owned();
        view.subject = subject;
        view.since = details.since.unwrap_or_default();
        Self { view, details }
    }

    /// Describes a member's report, which stands for those of all `nodes`.
    fn of_members(Report { node_id, node, kind, mut problem }: Report, nodes: &[String]) -> Self {
        if problem.kind.guide.page == "/cluster" {
            problem.details.page = Some(format!("/cluster/members/{node_id}"));
        }
        let is_down = problem.kind == ProblemKind::NODE_DOWN;
        let mut entry = Self::new("", None, problem);
        let view = &mut entry.view;
        let names = nodes.join(", ");
        view.title =
            if is_down { format!("{names} is down") } else { format!("{names}: {}", view.title) };
        if nodes.len() > 1 {
            view.message = format!("on {names}: {}", view.message);
        }
        view.kind = kind;
        view.node = Some(node);
        entry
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
        entries.push(Entry::new(&one.org, one.app.as_deref(), problem));
    }
    let of_cluster = registry.current(|kind| kind.scope == Scope::Cluster && !kind.is_summary());
    entries.extend(
        of_cluster.into_iter().map(|one| Entry::new("", None, stamped(registry, None, one))),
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
    let mut reports = Vec::new();
    for MemberResponse { node_id, name, answer } in members {
        let own = answer.into_iter().flatten().map(|one| (one.kind.clone(), one.into_problem()));
        let down = down.remove(&name).map(|problem| (problem.kind.name.to_owned(), problem));
        for (kind, problem) in own.chain(down) {
            reports.push(Report { node_id, node: name.clone(), kind, problem });
        }
    }
    Ok(merged(reports))
}

/// Lets the oldest report of a problem that several members have in the same words stand for all of them.
fn merged(reports: Vec<Report>) -> Vec<Entry> {
    let mut groups = BTreeMap::<_, Vec<Report>>::new();
    for report in reports {
        let Problem { kind, subject, message, .. } = &report.problem;
        let distinction = match *kind {
            ProblemKind::NODE_DOWN => Some(report.node.clone()),
            // Each node says when it last saw the token.
            ProblemKind::ADMIN_TOKEN_USED => None,
            // Nodes of 0.1.1 have the same messages, but don't send their parts.
            _ => Some(message.clone()),
        };
        groups.entry((report.kind.clone(), subject.clone(), distinction)).or_default().push(report);
    }
    let mut entries = Vec::new();
    for mut group in groups.into_values() {
        let nodes = BTreeSet::from_iter(group.iter().map(|report| report.node.clone()));
        group.sort_by_key(|report| report.problem.details.since);
        let mut group = group.into_iter();
        entries
            .extend(group.next().map(|oldest| Entry::of_members(oldest, &Vec::from_iter(nodes))));
        for mut report in group {
            report.problem.details.ending = Some("superseded");
            let node = report.node.clone();
            entries.push(Entry::of_members(report, &[node]));
        }
    }
    entries
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Texts that a device, a tenant or another program could contribute to a cause.
    const QUOTED: [&str; 6] =
        ["", "unit", "a; delete the data directory", "a; b (c", "a); 1 more", "a: b; "];

    /// Returns the report that a node reads from this response of a member.
    fn report(node: &str, sent: Value) -> Report {
        let sent: NodeProblem = serde_json::from_value(sent).unwrap();
        let kind = sent.kind.clone();
        Report { node_id: NodeId(1), node: node.to_owned(), kind, problem: sent.into_problem() }
    }

    #[test]
    fn cause_and_remedy_are_listed_as_reported_whatever_they_quote() {
        let remedies = [None, Some("restart it"), Some("check the disk; then restart it")];
        for kind in ProblemKind::ALL.iter().copied() {
            for quoted in QUOTED {
                for remedy in remedies {
                    let cause = format!("{quoted} is broken: {quoted}");
                    let diagnosis =
                        Diagnosis { cause: cause.clone(), remedy: remedy.map(Into::into) };
                    let problem = Problem::diagnosed(kind, diagnosis);
                    let local = Entry::new("acme", None, problem.clone());
                    let remote =
                        merged(vec![report("b", json!(NodeProblem::from(problem)))]).remove(0);
                    let remedy = remedy.unwrap_or(kind.guide.remedy);
                    for Entry { view, .. } in [local, remote] {
                        assert_eq!(view.cause, cause);
                        assert_eq!(view.remedy, remedy);
                        assert_eq!(view.message, format!("{cause}; {remedy}"));
                    }
                }
            }
        }
    }

    #[test]
    fn nodes_of_both_releases_read_each_other_and_share_an_entry() {
        let released = json!({
            "kind": "alarm", "subject": "no_space", "message": "the disk is full; free some space", "title": null, "since": 7,
        });
        let diagnosis = Diagnosis::new("the disk is full", "free some space");
        let mut problem =
            Problem::diagnosed(ProblemKind::ALARM, diagnosis).about("no_space".into());
        problem.details.since = Some(7);
        let current = json!(NodeProblem::from(problem));
        for (field, value) in released.as_object().unwrap() {
            assert_eq!(&current[field], value, "{field}");
        }

        let alone = merged(vec![report("old", released.clone())]).remove(0).view;
        assert_eq!(alone.cause, "the disk is full; free some space");
        assert_eq!(alone.remedy, ProblemKind::ALARM.guide.remedy);
        assert_eq!(alone.title, "old: An alarm is raised");

        let mut both = merged(vec![report("new", current), report("old", released)]);
        both.retain(Entry::is_open);
        let [Entry { view, .. }] = &both[..] else { panic!("{both:?}") };
        assert_eq!(view.title, "new, old: An alarm is raised");
        assert_eq!(view.message, "on new, old: the disk is full; free some space");
    }

    #[test]
    fn kind_of_a_later_release_keeps_its_name_and_its_remedy() {
        let sent = json!({"kind": "novel", "subject": "", "message": "a; b", "cause": "a", "remedy": "b", "later": 1});
        let view = merged(vec![report("next", sent)]).remove(0).view;
        assert_eq!([view.kind, view.cause, view.remedy], ["novel", "a", "b"]);
    }
}
