//! Files accept the CLI's spellings and extension keys, and unexpanded variables are reported.

use super::{Site, assert_has};
use crate::support;

/// The CLI's spellings, each with the API's.
const SPELLINGS: &[(&str, &str)] = &[
    ("4GiB", "4294967296"),
    ("30d", "2592000000"),
    ("'12 h'", "43200000"),
    ("controlled", "Controlled"),
    ("endpoint", "Endpoint"),
    ("{file:", "{File:"),
    ("64MiB", "67108864"),
];

const FILE: &str = "version: 1
x-formation: &formation
  enrollment_policy: controlled
  enrollment: {certificate_validity_ms: 30d}
organizations:
  - org_id: acme
    display_name: 1h
    quotas: {max_journal_bytes: 4GiB}
    history_retention: {max_age_ms: 30d, max_bytes: 4GiB}
    formations:
      - {app_id: north, <<: *formation}
    collection_policies:
      - {app_id: north, policies: [{collection: units, expire_after_ms: '12 h'}]}
    rules:
      - {label: all, when: {claim: a, equals: 1h}, tier: endpoint, certificate_validity_ms: 30d}
    sinks:
      - {name: out, sink_type: {file: {name: out, rotate_bytes: 64MiB, rotate_ms: '12 h'}}}
x-last: [1, {a: b}]
";

#[test]
fn spellings_of_the_cli_and_anchors_in_extension_keys_mean_the_same_as_the_apis() {
    support::runtime().block_on(async {
        let site = Site::start(false).await;
        site.write("cli.yaml", FILE);
        assert_has(
            &site.ok("apply -f cli.yaml"),
            &["formation acme/north  (cli.yaml:11)", "display_name: \"1h\"", "equals: \"1h\""],
        );
        let api = SPELLINGS.iter().fold(FILE.to_owned(), |text, (cli, api)| text.replace(cli, api));
        site.write("api.yaml", api);
        for name in ["cli", "api"] {
            assert_eq!(site.ok(&format!("diff -f {name}.yaml")), "No changes.\n");
        }

        let provider =
            "{idp_id: p, oidc: {issuer_url: 'https://127.0.0.1:9', client_id: c, max_age_s: 5m}}";
        site.write("idp.yaml", format!("{{version: 1, platform: {{providers: [{provider}]}}}}"));
        assert_has(&site.run("diff -f idp.yaml").stdout, &["oidc.max_age_s: 300\n"]);
    });
}

#[test]
fn unexpanded_variable_is_a_warning_in_any_value() {
    support::runtime().block_on(async {
        let site = Site::start(false).await;
        site.write(
            "acme.yaml",
            "version: 1
organizations:
  - org_id: acme
    display_name: $5 or ${}
    rules:
      - {label: 'all-${TEAM}', when: {claim: a, present: true}, tier: Endpoint}
    sinks:
      - name: hook
        sink_type: {Webhook: {url: 'http://127.0.0.1:9/${STAGE}'}}
        filter: {key_prefixes: [units, '${KIND:-tracks}']}
",
        );
        let warnings = [
            "acme.yaml:6: rule acme/all-${TEAM}: its name contains ${TEAM}",
            "acme.yaml:8: sink acme/hook: sink_type.Webhook.url contains ${STAGE}",
            "filter.key_prefixes contains ${KIND}",
        ];
        let strict = site.run("apply -f acme.yaml --fail-on-warning");
        assert_has(&strict.stdout, &warnings);
        assert_has(&strict.failed(4), &["warnings (3)"]);
        assert_has(&site.ok("apply -f acme.yaml"), &warnings);
        assert_has(&site.ok("diff -f acme.yaml -o json"), &warnings);
    });
}
