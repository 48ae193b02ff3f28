//! Publishes the keys from before a FIPS conversion in every node's problems.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, Problem, ProblemKind, TenantProblem};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query::{GeneratedKey, KeyKind};

use super::{Context, first_names};

/// Minimum interval between checks.
const INTERVAL_MIN: Duration = Duration::from_secs(2);
/// Maximum interval between checks.
const INTERVAL_MAX: Duration = Duration::from_secs(60);
/// The interval as a multiple of the last check's duration, so that many keys take 1% of a core.
const INTERVAL_FACTOR: u32 = 100;

/// Keeps the problems up to date for as long as it is polled.
pub(super) async fn watch(Context { keys, problems, .. }: Context) {
    let refresh = async move || {
        let found = group(keys.before_fips().await?);
        let notice = Diagnosis::new(
            "keys from before the FIPS conversion are in use",
            "see `peat-gateway problems`",
        );
        problems.diagnose(ProblemKind::FIPS_KEYS, (!found.is_empty()).then_some(notice));
        problems.report_of_tenants(ProblemKind::FIPS_KEYS, found);
        Ok(())
    };
    let schedule = Periodic::new("find keys from before the FIPS conversion", INTERVAL_MIN);
    schedule.throttled(INTERVAL_FACTOR, INTERVAL_MAX).run(refresh).await;
}

/// Returns one problem for each owner and kind of key.
fn group(keys: Vec<GeneratedKey>) -> Vec<TenantProblem> {
    let mut names: BTreeMap<_, BTreeSet<String>> = BTreeMap::new();
    for key in keys {
        names.entry((key.org_id, key.kind)).or_default().insert(key.name);
    }
    let problems = names.into_iter();
    problems
        .map(|((org, kind), names)| problem(org.as_ref(), kind, &Vec::from_iter(names)))
        .collect()
}

fn problem(org: Option<&OrgId>, kind: KeyKind, names: &[String]) -> TenantProblem {
    let rotate = "run `peat-gateway formation rotate --secret --authority` for each, and finish the rotation";
    let (what, remedy) = match kind {
        KeyKind::DataKeys => {
            ("data keys", "give every node a new key, and run `peat-gateway keys rotate`")
        }
        KeyKind::FormationSecret => ("secrets of formations", rotate),
        KeyKind::FormationAuthority => ("authorities of formations", rotate),
        KeyKind::EnrollmentToken => ("enrollment tokens", "create new ones, and revoke these"),
        KeyKind::ApiToken => ("API tokens", "rotate or delete them"),
        KeyKind::ScimToken => ("SCIM tokens of providers", "issue new ones"),
        KeyKind::SamlKey => ("SAML keys of providers", "rotate them"),
        KeyKind::SinkSecret => ("signing secrets of sinks", "set new ones"),
        KeyKind::NotifierSecret => ("signing secrets of notifiers", "set new ones"),
        KeyKind::ForwardingSecret => ("signing secrets of audit forwarding", "set new ones"),
    };
    let mut cause = format!("{what} are older than the requirement of the FIPS build");
    if kind != KeyKind::DataKeys {
        cause += &format!(": {}", first_names(names));
    }
    let problem = Problem::diagnosed(ProblemKind::FIPS_KEYS, Diagnosis::new(cause, remedy));
    problem.about(what.to_owned()).of_tenant(org.map_or("", OrgId::as_str), None)
}
