//! Tests every route with every role, and the isolation of one organization from another's users.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::tenant::{self, Ids};
use super::{call, send, text, token};
use crate::support::api::ApiResponse;
use crate::support::random::seeded_rng;
use crate::support::{self, root};

/// Number of requests in one random sequence.
const STEPS: usize = 1500;

/// One method from a line of `routes.txt`.
struct Route {
    request: String,
    permissions: Vec<&'static str>,
    body: &'static str,
}

fn routes() -> Vec<Route> {
    let mut routes = Vec::new();
    for line in include_str!("routes.txt").lines().filter(|line| !line.starts_with('#')) {
        let parts: Vec<_> = line.split(' ').collect();
        routes.extend(parts[0].split(',').map(|method| Route {
            request: format!("{method} {}", parts[1]),
            permissions: parts[2].split('+').filter(|name| *name != "-").collect(),
            body: parts.get(3).copied().unwrap_or(if method == "GET" { "" } else { "{}" }),
        }));
    }
    routes
}

impl Route {
    fn names(&self, ids: &[&str]) -> bool {
        ids.iter()
            .map(|id| format!("{{{id}}}"))
            .any(|id| self.request.contains(&id) || self.body.contains(&id))
    }

    /// Sends the request with a revision that never matches, which prevents most deletions.
    async fn send(&self, url: &str, token: &str, ids: &Ids) -> ApiResponse {
        let headers = [("authorization", &*format!("Bearer {token}")), ("if-match", "\"1\"")];
        send(url, &ids.fill(&self.request), &headers, &ids.fill(self.body)).await
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Hidden,
    Denied,
    Allowed,
}

impl Verdict {
    fn of(response: &ApiResponse) -> Self {
        let code = response.json()["code"].as_str().unwrap_or_default().to_owned();
        assert!(!["unauthenticated", "internal"].contains(&code.as_str()), "{response:?}");
        match response.status {
            404 if response.body.contains("there is no organization") => Self::Hidden,
            403 if code == "forbidden" => Self::Denied,
            _ => Self::Allowed,
        }
    }
}

/// An API token and its role's entry in the list of roles.
struct Holder {
    role: Value,
    org: Option<&'static str>,
    app: Option<&'static str>,
    secret: String,
}

impl Holder {
    /// Returns the expected verdict for a request about `acme` and its formation `field`.
    fn expects(&self, route: &Route) -> Verdict {
        let has = |name: &&str| {
            self.role["permissions"].as_array().expect("a list").contains(&json!(name))
        };
        let in_org = route.names(&[
            "org_id",
            "binding_id",
            "session_id",
            "api_token_id",
            "job_id",
            "provider",
        ]);
        let is_parent_read = route.permissions == ["organization:read"]
            || route.request == "GET /orgs/{org_id}/formations";
        let reaches = match self.app {
            Some(app) => is_parent_read || (app == "field" && route.names(&["app_id", "token_id"])),
            None => in_org || self.org.is_none(),
        };
        if route.permissions.is_empty() {
            Verdict::Allowed
        } else if let Some(anywhere) = route.permissions[0].strip_prefix('~') {
            if has(&anywhere) { Verdict::Allowed } else { Verdict::Denied }
        } else if in_org && (self.org == Some("other") || !has(&"organization:read")) {
            Verdict::Hidden
        } else if reaches && route.permissions.iter().all(has) {
            Verdict::Allowed
        } else {
            Verdict::Denied
        }
    }
}

#[test]
fn every_route_allows_denies_or_hides_according_to_the_role_table() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = tenant::node().await;
        let admin = cluster.any();
        let url = cluster.nodes[0].url();
        let ids = tenant::create(&cluster, "acme").await;
        tenant::create(&cluster, "other").await;
        let roles = admin.read("/access/roles").await.as_array().expect("a list").clone();
        check_page_of_roles(&roles);
        let mut holders = Vec::new();
        for role in roles {
            let scopes = if role["scope"] == "platform" {
                vec![(None, None)]
            } else {
                vec![
                    (Some("acme"), None),
                    (Some("acme"), Some("field")),
                    (Some("acme"), Some("depot")),
                    (Some("other"), None),
                ]
            };
            for (org, app) in scopes {
                let secret = token(&admin, &text(&role["role"]), org, app).await;
                holders.push(Holder { role: role.clone(), org, app, secret });
            }
        }
        let mut wrong = unlisted(&admin.read("/openapi.json").await);
        for route in routes() {
            // Holders that should be denied go first, while the record still exists.
            holders.sort_by_key(|holder| (holder.expects(&route), holder.app.is_none()));
            for holder in &holders {
                let response = route.send(&url, &holder.secret, &ids).await;
                let expected = holder.expects(&route);
                let Holder { role, org, app, .. } = holder;
                if Verdict::of(&response) != expected {
                    let actual = (response.status, response.json()["detail"].to_string());
                    wrong.push(format!(
                        "{} by {} {org:?} {app:?}: expected {expected:?}, got {actual:?}",
                        route.request, role["role"]
                    ));
                    break;
                }
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    });
}

/// Lists the routes that appear in only one of `routes.txt` and the OpenAPI document.
fn unlisted(document: &Value) -> Vec<String> {
    let mut served = BTreeSet::new();
    for (path, item) in document["paths"].as_object().expect("an object") {
        let guarded = item
            .as_object()
            .expect("an object")
            .iter()
            .filter(|(_, route)| route["security"].is_array());
        served.extend(guarded.map(|(method, _)| format!("{} {path}", method.to_uppercase())));
    }
    let listed = routes()
        .iter()
        .map(|route| route.request.split('?').next().expect("a path").to_owned())
        .collect();
    served
        .symmetric_difference(&listed)
        .map(|route| format!("{route}: routes.txt and the API differ"))
        .collect()
}

/// Compares the published table with the served roles, so that no permission changes unnoticed.
fn check_page_of_roles(roles: &[Value]) {
    let mut page = "# Roles\n\nThe roles returned by `GET /access/roles`. See [Access](../operations/access.md) for how to grant them.\n\n\
                    | Role | Scope | Purpose | Permissions |\n|---|---|---|---|\n".to_owned();
    for role in roles {
        let [name, scope, purpose] =
            ["role", "scope", "description"].map(|field| text(&role[field]));
        let permissions: Vec<_> =
            role["permissions"].as_array().expect("a list").iter().map(text).collect();
        page += &format!("| `{name}` | {scope} | {purpose} | `{}` |\n", permissions.join("` `"));
    }
    let path = root().join("docs/reference/roles.md");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &page).expect("the page is written");
    }
    assert_eq!(
        std::fs::read_to_string(path).expect("the page"),
        page,
        "regenerate the page with UPDATE=1"
    );
}

#[test]
fn no_request_sequence_from_one_organization_changes_or_reveals_anything_of_another() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = tenant::node().await;
        let admin = cluster.any();
        let url = cluster.nodes[0].url();
        let tenants =
            [tenant::create(&cluster, "acme").await, tenant::create(&cluster, "other").await];
        let mut tokens = Vec::new();
        for role in ["org-admin", "integrator"] {
            tokens.push(token(&admin, role, Some("acme"), None).await);
        }
        let mut routes = routes();
        routes.retain(|route| route.request != "DELETE /orgs/{org_id}");
        let mut rng = seeded_rng("requests across organizations");
        let mut pick = |count: usize| rng.usize(..count);
        let mut own_was_shown = false;
        for _ in 0..STEPS {
            let route = &routes[pick(routes.len())];
            let token = &tokens[pick(4) / 3];
            // Each ID is picked from either organization, independently for the path and the body.
            let [request, body] = [&*route.request, route.body].map(|text| {
                Ids((0..tenants[0].0.len())
                    .map(|index| tenants[pick(2)].0[index].clone())
                    .collect())
                .fill(text)
            });
            let request = request
                .split_once("?org_id")
                .filter(|_| pick(2) == 0)
                .map_or(&*request, |(all, _)| all);
            let response = call(&url, token, request, &body).await;
            assert!(!response.body.contains("only-other-knows"), "{request} {body}: {response:?}");
            own_was_shown |= response.body.contains("only-acme-knows");
            if request.contains("other") || body.contains("other") {
                let absent = |text: &str| text.replace("other", "absent");
                let baseline = call(&url, token, &absent(request), &absent(&body)).await;
                let summary = |response: &ApiResponse| {
                    (response.status, absent(&response.json()["detail"].to_string()))
                };
                assert_eq!(
                    summary(&response),
                    summary(&baseline),
                    "{request} {body} reveals that the organization exists"
                );
            } else {
                assert!(!response.body.contains("\"other\""), "{request} {body}: {response:?}");
            }
        }
        assert!(own_was_shown);
        assert_eq!(call(&url, &tokens[0], "DELETE /orgs/acme", "").await.status, 204);
        assert_eq!(call(&url, &tokens[0], "GET /session", "").await.status, 401);
        // Every change leaves an entry in its organization's audit chain.
        for (org, has_acted) in [("acme", true), ("other", false)] {
            let chain = admin.read(&format!("/orgs/{org}/audit?limit=1000")).await.to_string();
            assert_eq!(chain.contains("(token of acme)"), has_acted, "{chain}");
        }
    });
}
