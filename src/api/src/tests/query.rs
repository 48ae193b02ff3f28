use peat_gateway_api_types::query::{
    DryRunQuery, EnrollmentStateQuery, PageQuery, ScopeQuery, Topic, Topics, WatchQuery,
};
use serde::de::DeserializeOwned;

use super::*;
use crate::query::QueryString;

const FORMATION: &str = "/orgs/acme/formations/alpha";

fn parse<P: DeserializeOwned>(text: &str) -> P {
    let uri = format!("/?{text}").parse().unwrap();
    let mut query = QueryString::new(&uri).unwrap();
    let parameters = query.parse().unwrap();
    query.finish().unwrap();
    parameters
}

#[test]
fn groups_are_parsed_from_one_query_string_in_any_order() {
    let (scope, page, deletion): (ScopeQuery, PageQuery, DryRunQuery) =
        parse("limit=%2B7&org_id=a+b%2Bc&&dry_run=false&app_id=");
    assert_eq!((scope.org_id.as_deref(), scope.app_id.as_deref()), (Some("a b+c"), Some("")));
    assert_eq!((page.limit, page.cursor), (Some(7), None));
    assert_eq!(deletion.dry_run, Some(false));
}

#[test]
fn whitespace_around_topics_and_states_is_ignored() {
    let watch: WatchQuery = parse("topics=flow,+cluster+");
    assert_eq!(watch.topics, Some(Topics(vec![Topic::Flow, Topic::Cluster])));
    assert_eq!(serde_urlencoded::to_string(watch).unwrap(), "topics=flow%2Ccluster");
    let filter: EnrollmentStateQuery = parse("state=+denied");
    assert_eq!(serde_urlencoded::to_string(filter).unwrap(), "state=denied");
}

#[tokio::test]
async fn an_invalid_parameter_is_named_with_what_is_expected() {
    let gateway = Gateway::with_acme().await;
    let documents = &*format!("{FORMATION}/documents");
    let devices = &*format!("{FORMATION}/affected-devices");
    let peers = &*format!("{FORMATION}/peers");
    let number = "is not a number in the valid range";
    let boolean = "must be 'true' or 'false'";
    let topics = "must be one of 'changed', 'flow', 'cluster'";
    for (path, query, name, problem) in [
        ("/orgs", "limit=", "limit", number),
        ("/orgs", "limit=+1", "limit", number),
        ("/orgs", "limit=-1", "limit", number),
        ("/orgs", "min_index=18446744073709551616", "min_index", number),
        ("/orgs", "limit=0", "limit", "must be 1 to 1000"),
        (peers, "limit=1001", "limit", "must be 1 to 1000"),
        ("/orgs", "limit=1&%6Cimit=1", "limit", "was specified twice"),
        ("/orgs", "org_id=acme", "org_id", "is not supported by this endpoint"),
        ("/orgs/acme", "limit=1", "limit", "is not supported by this endpoint"),
        ("/orgs", "consistency=Stale", "consistency", "must be 'linearizable' or 'stale'"),
        ("/access/sessions", "mine", "mine", boolean),
        ("/access/sessions", "mine=1", "mine", boolean),
        (documents, "diverged=True", "diverged", boolean),
        (documents, "order=x,+expected+y", "order", "must be 'key' or 'newest'"),
        (
            devices,
            "mesh_access=",
            "mesh_access",
            "must be one of 'automatic', 'certified', 'secret'",
        ),
        ("/cluster/audit/export", "format=+csv", "format", "must be 'jsonl' or 'csv'"),
        ("/cluster/audit", "app_id=", "app_id", "is not a valid formation ID"),
        ("/enrollments", "state=", "state", "must be 'waiting' or 'denied'"),
        ("/orgs/acme/sinks/a/dead-letters", "answer=", "answer", "is empty"),
        ("/watch", "topics=flow,", "topics", topics),
    ] {
        let response = gateway.get(&format!("{path}?{query}")).await.problem(400, "invalid_query");
        assert_eq!(response["detail"], format!("the query parameter '{name}' {problem}"));
    }
}

#[tokio::test]
async fn only_an_unknown_parameter_has_a_subcode() {
    let gateway = Gateway::with_acme().await;
    let unknown = gateway.get("/orgs?color=red").await.problem(400, "invalid_query");
    assert_eq!(unknown["subcode"], "unknown_parameter");
    let invalid = gateway.get("/orgs?limit=0").await.problem(400, "invalid_query");
    assert_eq!(invalid.get("subcode"), None);
}

#[tokio::test]
async fn a_write_accepts_min_index_but_not_a_read_consistency() {
    let gateway = Gateway::with_acme().await;
    gateway.delete("/orgs/acme?consistency=stale").await.problem(400, "invalid_query");
    let preview = gateway.delete("/orgs/acme?min_index=1&dry_run=true").await;
    assert_eq!(preview.status, StatusCode::OK);
    assert_eq!(gateway.delete("/orgs/acme?dry_run=false").await.status, StatusCode::NO_CONTENT);
}

#[tokio::test]
async fn last_event_id_is_documented_and_reported_as_a_header() {
    let gateway = Gateway::with_acme().await;
    let document = gateway.get("/openapi.json").await.json();
    for (route, meaning) in
        [("/watch", "a log index"), ("/orgs/{org_id}/journal/stream", "a sequence number")]
    {
        let parameters = document["paths"][route]["get"]["parameters"].as_array().unwrap();
        let header = parameters.iter().find(|parameter| parameter["name"] == "Last-Event-ID");
        assert_eq!(header.unwrap()["in"], "header");
        let path = route.replace("{org_id}", "acme");
        let response = gateway.request(Method::GET, &path, &[("last-event-id", "x")], "").await;
        let problem = response.problem(400, "invalid_query");
        assert_eq!(problem["detail"], format!("the Last-Event-ID header is not {meaning}"));
    }
}
