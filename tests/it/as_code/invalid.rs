//! Invalid files are rejected with their file and line before the first write, and people's files are accepted.

use super::{Site, assert_has};
use crate::support;

/// The first six lines of every case. They are valid, and would be applied first.
const HEAD: &str = "version: 1
organizations:
  - org_id: first
    formations: [{app_id: field}]
  - org_id: second
    display_name: Second
";

const HOOK: &str = "sinks:|  - name: hook|    sink_type: {Webhook: {url: 'http://127.0.0.1:9/'}}";
const RULE: &str = "when: {claim: a, equals: b}";

/// Returns the rest of the organization `second` with `|` between lines, the line of its problem, and the message.
fn cases() -> Vec<(String, u32, &'static str)> {
    let hook = |more: &str| format!("{HOOK}|    {more}");
    let url = |url: &str| HOOK.replace("http://127.0.0.1:9/", url);
    let binding = |fields: &str| {
        format!("role_bindings:|  - {{{fields}, subject: {{kind: group, provider: sso, name: g}}}}")
    };
    vec![
        (
            "collection_policies: [{app_id: a, policies: [{collection: b, ignor: true}]}]".into(),
            7,
            "unknown field `ignor`",
        ),
        ("sinsk: []".into(), 7, "unknown field `sinsk`"),
        ("display_name: Again".into(), 7, "duplicate"),
        ("quotas:|  max_formations: many".into(), 8, "expected a whole number from 0 to"),
        ("quotas: {max_journal_bytes: 512}".into(), 5, "in bytes"),
        ("history_retention: {max_age_ms: 30}".into(), 5, "milliseconds"),
        ("history_retention:|  max_age_ms: 30x".into(), 8, "such as 12h or 30d"),
        ("history_retention:|  max_age_ms: 6M".into(), 8, "6m for minutes or 180d for months"),
        ("quotas:|  max_journal_bytes: 30d".into(), 8, "such as 512MiB"),
        ("formations:|  - {app_id: a, enrollment_policy: closed}".into(), 8, "variant `closed`"),
        ("x-nested: 1".into(), 7, "unknown field `x-nested`"),
        ("formations:|  - app_id: a|  - app_id: a".into(), 9, "duplicate of the one at bad.yaml:8"),
        ("formations:|  - app_id: a b".into(), 8, "letters, digits"),
        ("formations:|  - {app_id: a, static_peers: [host]}".into(), 8, "host:port"),
        (
            "quotas: {max_formations: 1}|formations:|  - app_id: a|  - app_id: b".into(),
            10,
            "max_formations",
        ),
        (format!("rules:|  - {{{RULE}, tier: Endpoint}}"), 8, "needs a `label`"),
        (format!("rules:|  - {{{RULE}, label: r}}"), 8, "needs a tier"),
        (
            format!("rules:|  - {{{RULE}, label: r, effect: deny, app_id: field}}"),
            8,
            "formation second/field",
        ),
        (binding("role: boss"), 8, "unknown role `boss`"),
        (binding("role: monitor"), 8, "monitor"),
        (binding("role: org-admin"), 8, "platform provider sso"),
        ("providers:|  - idp_id: p".into(), 8, "exactly one of"),
        (
            "providers:|  - {idp_id: p, certificate: {authorities_pem: text}}".into(),
            8,
            "invalid_provider",
        ),
        (format!("{HOOK}|  - {{name: HOOK, sink_type: {{File: {{name: f}}}}}}"), 10, "duplicate"),
        (hook("credentials: {bearer_token: canary}"), 10, "must be a reference"),
        (hook("credentials: {bearer: {env: A}}"), 10, "unknown credential `bearer`"),
        (hook("credentials: {bearer_token: {env: UNSET_TOKEN}}"), 8, "UNSET_TOKEN is not set"),
        (hook("credentials: {bearer_token: {file: absent}}"), 8, "could not read absent"),
        (hook("credentials: {signing_secret: {env: WEAK}}"), 8, "whsec_"),
        (hook("payload: state|    order: relaxed"), 8, "strict order"),
        (url("ftp://127.0.0.1/"), 8, "invalid_sink_type"),
        (url(" http://127.0.0.1:9/"), 8, "write it that way"),
        (url("http://ann:canary@127.0.0.1:9/"), 8, "contains a password"),
    ]
}

#[test]
fn invalid_files_name_file_and_line_and_change_nothing() {
    support::runtime().block_on(async {
        let mut site = Site::start(false).await;
        site.set("WEAK", "canary");
        for (rest, line, message) in cases() {
            let rest: String = rest.split('|').flat_map(|line| ["    ", line, "\n"]).collect();
            site.write("bad.yaml", format!("{HEAD}{rest}"));
            let output = site.run("apply -f bad.yaml");
            assert!(!format!("{output:?}").contains("canary"), "{output:?}");
            assert_has(&output.failed(4), &[&format!("\nbad.yaml:{line}:"), message]);
        }
        for (text, message) in [
            ("# A failed export.\n", "<stdin>:1: the file has no configuration"),
            ("version: \"1\"\n", "<stdin>:1:10: expected a whole number from 0 to 4294967295, without quotes"),
            ("version: 1\nall_organizations: 'true'\n", "<stdin>:2:20: expected `true` or `false`"),
            ("version:1\n", "<stdin>:1:1: expected fields in the form `name: value`"),
            ("version: 1\norganizations: a\n", "<stdin>:2:16: expected a list"),
            ("version: 1\norganizations:\n- org_id: [a]\n", "<stdin>:3:11: expected a single value"),
            ("version:\u{a0}1\n", "<stdin>:1:9: YAML reads a no-break space (U+00A0) as text"),
            ("version\u{200b}: 1\n", "<stdin>:1:8: YAML reads an invisible character (U+200B)"),
            (
                "version: 1\norganizations:\n- display_name: A\u{a0}B\n  org_id: a\n- org_id:\u{2003}b\n",
                "<stdin>:5:10: YAML reads a special space (U+2003)",
            ),
            (
                "version: 1\norganizations:\n- org_id: a\n\u{a0}\u{a0}display_name: A\n",
                "<stdin>:4:1: YAML reads a no-break space",
            ),
            // A no-break space in a value is valid, so it isn't blamed for another mistake.
            (
                "version: 1\norganizations:\n- {org_id: a, display_name: A\u{a0}B, sinsk: []}\n",
                "unknown field `sinsk`",
            ),
            ("version: 2\n", "<stdin>:1: this build reads `version: 1`"),
            ("version: 1\norganizations:\n\t- org_id: a\n", "<stdin>:3:"),
            (
                "version: 1\norganizations:\n- org_id: a\n- org_id: a\n",
                "<stdin>:4: organization a: duplicate",
            ),
            ("version: 1\norganizations:\n- org_id: a\n- org_id: A\n", "only in letter case"),
        ] {
            site.write("input", text);
            assert_has(&site.run("apply -f - < input").failed(4), &[message]);
        }
        site.write("empty/README.md", "Not YAML.");
        let paths = site.run("diff -f empty -f absent.yaml").failed(4);
        assert_has(
            &paths,
            &["found 2 problems", "empty: the directory has no", "read absent.yaml"],
        );
        assert!(site.column("/orgs", "org_id").await.is_empty());

        // One organization is spread over a directory, in the encodings that editors on Windows write.
        let windows = format!("\u{feff}{}", HEAD.replace('\n', "\r\n"));
        let sinks =
            "\u{feff}version: 1\norganizations:\n- org_id: second\n  sinks:\n  - name: ' Büro '
    sink_type: {Webhook: {url: 'http://127.0.0.1:9/'}}
    credentials: {bearer_token: {file: token}}
---
version: 1\norganizations: [{org_id: third}]\n";
        site.write("config/z.YML", &windows);
        site.write(
            "config/sinks/a.yaml",
            sinks.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>(),
        );
        site.write("config/sinks/token", "\u{feff}token\r\n");
        site.write("config/.hidden/z.yaml", &windows);
        assert_has(&site.ok("apply -f config"), &["Plan: 5 to create", "Done: applied 5 of 5"]);
        assert_eq!(site.column("/orgs", "display_name").await, ["first", "Second", "third"]);
        assert_eq!(site.column("/orgs/second/sinks", "name").await, ["Büro"]);
        site.ok("diff -f config");
        site.write("config/again.yaml", HEAD);
        let duplicates = site.run("diff -f config").failed(4);
        assert_has(
            &duplicates,
            &["config/z.YML:5: organization second: duplicate of the one at config/again.yaml:5"],
        );
    });
}
