"""Unit tests for the chart's alerts and dashboard, run with `promtool test rules` by .ci/chart.

A case changes some series of a healthy cluster, and lists every alert that then fires, with its summary. All other
alerts must stay silent. tests/it/monitoring checks that real nodes export the series.
"""

import json
import re
import shutil
import tempfile
import unittest
from pathlib import Path

import yaml

from machines import run
from schema import CHART

PAGE = Path("docs/operations/monitoring.md")
URL = "https://docs.example/monitoring.md"
SCOPE = {"namespace": "peat", "service": "peat-gateway-peers"}
PODS = "012"
# Cases are evaluated after this many minutes, unless they need the hour for which some alerts wait.
MINUTES, HOUR = 20, 62
DAY = 86400
SINK = 'org="acme",sink="01J"'
INFO = f'peat_sink_info{{{SINK},name="billing",type="Webhook"}}'
STATE = f'peat_sink_state{{{SINK},state="%s"}}'
FORMATION = 'peat_formation_completeness{org="acme",formation="field",status="%s"}'
SILENT = 'peat_formation_devices{org="acme",formation="field",state="silent"}'
LOST = 'peat_formation_lost{org="acme",formation="field"}'
TOKEN = 'peat_token_expiry_timestamp_seconds{org="acme",kind="api",name="ci"}'
LAG = f"peat_cdc_lag_seconds{{{SINK}}}"
LETTERS = f"peat_sink_dead_letters{{{SINK}}}"
SCRAPE_TOKEN = "peat_scrape_token_expiry_timestamp_seconds"
UPGRADE = 'peat_problems{kind="upgrade"}'
READY, LEADER = "peat_cluster_is_ready", "peat_cluster_is_leader"

# Each series' value on every pod. A key "N:series" applies to pod N only, and None removes a series.
HEALTHY = {
    "up": 1, READY: 1, LEADER: 0, f"0:{LEADER}": 1, "peat_cluster_term": 4, 'peat_alarm{code="no_space"}': 0,
    "peat_storage_free_bytes": 16, "peat_storage_total_bytes": 100, "peat_snapshot_failures_total": 3,
    "peat_snapshot_interval_seconds": 3600, "peat_snapshot_last_success_timestamp_seconds": 1,
    'peat_kubernetes_failing{duty="kubernetes_label"}': 0, 'peat_key_provider_available{key="vault"}': 1,
    "peat_peer_certificate_expiry_timestamp_seconds": 15 * DAY, "peat_peer_ca_expiry_timestamp_seconds": 15 * DAY,
    "peat_api_certificate_expiry_timestamp_seconds": 0, 'peat_file_refused{what="admin_token"}': 0,
    SCRAPE_TOKEN: 15 * DAY, TOKEN: 15 * DAY, "peat_tokens_expiring": 0, "peat_certificates_expiring": 0,
    "peat_crls_failing": 0, FORMATION % "complete": 1, 'peat_mesh_completeness{status="complete"}': 1,
    'peat_mesh_completeness{status="incomplete"}': 0, INFO: 1, STATE % "running": 1, 'peat_sinks{state="running"}': 1,
    'peat_sinks{state="off"}': 0, LETTERS: 0, "peat_sink_dead_letters_all": 0, f"0:{LAG}": 299,
    "peat_cdc_lag_max_seconds": 0, "peat_ingress_up": 1, 'peat_ingress_dead_letters{org="acme"}': 0,
    "peat_ingress_dead_letters_all": 0, "peat_rollout_waiting": 0, "peat_idps_failing": 0,
    "peat_formations_near_document_quota": 0, 'peat_quotas_near_limit{quota="max_cdc_sinks"}': 0,
    "peat_disk_full_in_seconds": -1, "peat_notifiers_failing": 0, SILENT: 0, 'peat_devices{state="silent"}': 0,
    LOST: 0, "peat_formations_lost": 0,
}


def during(start, end, value):
    """Returns the samples of a series that exists from minute `start` until before minute `end`."""
    return " ".join(["_"] * start + [str(value)] * (end - start) + ["stale"])


def case(changes, *, failing="", gone="", token=True, minutes=MINUTES, **firing):
    """`failing` lists the pods whose scrapes fail, and `gone` those that aren't targets.

    `firing` maps alerts to their summary and labels, or to a list of these.
    """
    values = {}
    for key, value in [*HEALTHY.items(), *changes.items()]:
        pods, _, series = key.rpartition(":")
        values |= {(pod, series): value for pod in pods or PODS}
    values = {(pod, series): value for (pod, series), value in values.items()
              if value is not None and pod not in failing + gone
              and (token or "org=" not in series and series != SCRAPE_TOKEN)}
    return values | {(pod, "up"): 0 for pod in failing}, minutes, firing


def on(pod, **labels):
    return {"pod": f"gw-{pod}", **labels}


def expiring(certificate):
    return f"The {certificate} certificate on gw-1 expires within 14 days.", on(1, certificate=certificate)


NAMED = {"org": "acme", "sink": "01J", "name": "billing"}
NO_SCRAPES = ("Prometheus can't scrape any node, so no other alert can fire.", {})
NO_LEADER = ("The cluster has no leader. Writes and event delivery have stopped.", {})
READY_NODES = [(f"Only {count} of 3 nodes report that they are ready.", {}) for count in range(3)]
NO_SCRAPE = [(f"Prometheus can't scrape gw-{pod}.", on(pod)) for pod in PODS]
PROBLEMS = {
    TOKEN: 13 * DAY, "peat_tokens_expiring": 1,
    SILENT: 2, 'peat_devices{state="silent"}': 2, LOST: 1, "peat_formations_lost": 1,
    FORMATION % "complete": None, FORMATION % "incomplete": 1, 'peat_mesh_completeness{status="incomplete"}': 1,
    STATE % "running": None, STATE % "waiting": 1, 'peat_sinks{state="waiting"}': 1,
    LETTERS: 2, "peat_sink_dead_letters_all": 2, f"0:{LAG}": 301, "0:peat_cdc_lag_max_seconds": 301,
    'peat_ingress_dead_letters{org="acme"}': 3, "peat_ingress_dead_letters_all": 3,
}

CASES = {
    "healthy": case({}, minutes=HOUR),
    "healthy without a token": case({}, token=False, minutes=HOUR),
    "the scrape token has expired": case({}, failing=PODS, ScrapeFailing=NO_SCRAPES),
    "no targets": case({}, gone=PODS, ScrapeFailing=NO_SCRAPES),
    "the leader's scrape fails": case({}, failing="0", NodeScrapeFailing=NO_SCRAPE[0], NodeMissing=READY_NODES[2]),
    "only a follower is scraped": case({}, failing="01", NodeScrapeFailing=NO_SCRAPE[:2], NodeMissing=READY_NODES[1]),
    "the leader's scrape fails while a fourth node leaves": case(
        {f"3:{READY}": 1, "3:up": 1}, failing="0", NodeScrapeFailing=NO_SCRAPE[0]),
    "the quorum is lost, and the last node still claims to lead": case(
        {READY: 0}, gone="12", NoLeader=NO_LEADER, NodeMissing=READY_NODES[0]),
    "the quorum has crashed": case(
        {READY: 0}, failing="01", NoLeader=NO_LEADER, NodeMissing=READY_NODES[0], NodeScrapeFailing=NO_SCRAPE[:2]),
    "the leader is not ready": case({f"0:{READY}": 0}, NoLeader=NO_LEADER, NodeMissing=READY_NODES[2]),
    "a failover": case({f"0:{LEADER}": "1x18 0x1", READY: "1x18 0 1", f"1:{LEADER}": "0x19 1"}),
    "a rollout is stuck": case(
        {"0:peat_rollout_waiting": 1}, RolloutWaiting=("A rollout is waiting for a pod that is down or failing.", {})),
    "elections": case({"peat_cluster_term": "1+1x20"}, FrequentElections=("The leader is changing frequently.", {})),
    "the scrape token expires": case(
        {SCRAPE_TOKEN: 13 * DAY + MINUTES * 60},
        ScrapeTokenExpiring=("The token that Prometheus uses expires in 13d 0h 0m 0s.", {})),
    "the scrape token expires tomorrow": case(
        {SCRAPE_TOKEN: DAY + MINUTES * 60},
        ScrapeTokenExpiring=("The token that Prometheus uses expires in 1d 0h 0m 0s.", {}),
        ScrapeTokenExpiringSoon=("Monitoring stops in 1d 0h 0m 0s, when the token that Prometheus uses expires.", {})),
    "Prometheus picks up a rotated token": case({SCRAPE_TOKEN: f"{15 * DAY}x15 {DAY}x4"}),
    "problems of one node": case(
        {'1:peat_alarm{code="no_space"}': 1, "1:peat_storage_free_bytes": 14, "1:peat_snapshot_failures_total": "0x5 1x14",
         '1:peat_kubernetes_failing{duty="kubernetes_label"}': 1, '1:peat_key_provider_available{key="vault"}': 0,
         '1:peat_file_refused{what="admin_token"}': 1, "1:peat_crls_failing": 1, "1:peat_idps_failing": 1},
        IdentityProviderFailing=("gw-1 can't reach or trust an identity provider, so its users can't sign in.", on(1)),
        Alarm=("Alarm no_space is active on gw-1.", on(1, code="no_space")),
        VolumeFilling=("The volume of gw-1 has less than 15% free space.", on(1)),
        BackupFailing=("gw-1 failed to save a snapshot.", on(1)),
        KubernetesFailing=("The Kubernetes task kubernetes_label is failing on gw-1.", on(1, duty="kubernetes_label")),
        KeyProviderDown=("The key provider is not responding to gw-1.", on(1, key="vault")),
        FileRejected=("gw-1 rejected its new admin_token file, and still uses the previous version.", on(1, what="admin_token")),
        CrlOutdated=("A CRL on gw-1 is missing or out of date, so smart cards may be rejected.", on(1))),
    "a backup is stale": case({"1:peat_snapshot_interval_seconds": 60}, BackupStale=("gw-1 has no recent backup.", on(1))),
    "no backups are scheduled": case(
        {"peat_snapshot_interval_seconds": 0, "peat_snapshot_last_success_timestamp_seconds": None}, minutes=HOUR,
        BackupMissing=("No node saves scheduled backups.", {})),
    "certificates expire": case(
        {f"1:peat_{kind}_expiry_timestamp_seconds": 13 * DAY for kind in ["peer_certificate", "peer_ca", "api_certificate"]}
        | {"peat_certificates_expiring": 5}, minutes=HOUR,
        CertificateExpiring=[expiring(certificate) for certificate in ["peer", "peer CA", "API"]],
        DeviceCertificatesExpiring=("Device certificates that expire within 7 days: 5.", {})),
    "a formation fills up": case(
        {"peat_formations_near_document_quota": 2},
        DocumentQuota=("Formations that use at least 80 % of their document quota: 2.", {})),
    "limits are near, and a notifier fails": case(
        {'peat_quotas_near_limit{quota="max_cdc_sinks"}': 3, "1:peat_disk_full_in_seconds": 3 * DAY, "peat_notifiers_failing": 1},
        QuotaNearLimit=("Organizations or formations that are close to max_cdc_sinks: 3.", {"quota": "max_cdc_sinks"}),
        DiskFillingUp=("The disk of gw-1 will be full in about 3d 0h 0m 0s.", on(1)),
        NotifierFailing=("Notifiers that can't deliver their messages: 1.", {})),
    "problems of a tenant": case(
        PROBLEMS, minutes=HOUR,
        TokenExpiring=("The API token ci of acme expires within 14 days.", {"org": "acme", "kind": "api", "name": "ci"}),
        FormationIncomplete=("Formation acme/field may be missing data from its devices.", {"org": "acme", "formation": "field"}),
        DevicesSilent=("Silent devices in acme/field: 2.", {"org": "acme", "formation": "field"}),
        FormationLost=("Formation acme/field has no connected device.", {"org": "acme", "formation": "field"}),
        SinkBehind=("Sink acme/billing is lagging by more than 5 minutes.", NAMED),
        SinkFailing=("Sink acme/billing is not delivering events.", NAMED),
        SinkDeadLetters=("Dead letters of sink acme/billing: 2.", NAMED),
        IngressDeadLetters=("Failed commands over NATS of acme: 3.", {"org": "acme"})),
    "problems of a tenant, without a token": case(
        PROBLEMS, token=False, minutes=HOUR,
        TokenExpiring=("A token expires within 14 days.", {}),
        FormationIncomplete=("A formation may be missing data from its devices.", {}),
        DevicesSilent=("Silent devices: 2.", {}),
        FormationLost=("A formation has no connected device.", {}),
        SinkBehind=("A sink is lagging by more than 5 minutes.", {}),
        SinkFailing=("A sink is not delivering events.", {}),
        SinkDeadLetters=("Dead letters of all sinks: 2.", {}),
        IngressDeadLetters=("Failed commands over NATS of all organizations: 3.", {})),
    "a partitioned node reports old problems": case(
        {f"2:{key}": value for key, value in PROBLEMS.items() if ":" not in key}
        | {f"2:{READY}": 0, "2:peat_certificates_expiring": 1, "2:peat_ingress_up": 0}, minutes=HOUR,
        NodeMissing=READY_NODES[2]),
    "a SCIM token of the platform expires": case(
        {'peat_token_expiry_timestamp_seconds{kind="scim",name="corp"}': DAY}, minutes=HOUR,
        TokenExpiring=("The SCIM token corp of the platform expires within 14 days.", {"kind": "scim", "name": "corp"})),
    "a lagging sink's leader changes": case(
        {f"0:{LAG}": during(0, 15, 400), f"1:{LAG}": during(16, 21, 400)},
        SinkBehind=("Sink acme/billing is lagging by more than 5 minutes.", NAMED)),
    "a failing sink is suspended": case(
        {STATE % "running": None, STATE % "waiting": during(0, 18, 1), STATE % "suspended": during(18, 21, 1)},
        SinkFailing=("Sink acme/billing is not delivering events.", NAMED)),
    "a sink is paused": case({STATE % "running": None, STATE % "paused": 1, 'peat_sinks{state="paused"}': 1}),
    "a sink is renamed, one node after the other": case(
        {LETTERS: 2, INFO: during(0, 10, 1), f"2:{INFO}": during(0, 12, 1), INFO.replace("billing", "invoices"): during(10, 21, 1)},
        SinkDeadLetters=("Dead letters of sink acme/invoices: 2.", NAMED | {"name": "invoices"})),
    "a lagging sink is deleted": case(
        {INFO: during(0, 20, 1), f"0:{LAG}": during(0, 20, 400), "0:peat_cdc_lag_max_seconds": "400x19 0"}),
    "a problem has no alert of its own": case(
        {'peat_problems{kind="pending_enrollments"}': 2, 'peat_problems{kind="no_backups"}': 1},
        Problem=("Problems of the kind pending_enrollments: 2.", {"kind": "pending_enrollments"})),
    "an upgrade has just begun": case({UPGRADE: 1}, minutes=HOUR),
    "the ingress is down": case({"peat_ingress_up": 0}, IngressDown=("The leader is not consuming commands from NATS.", {})),
}
FORGOTTEN_UPGRADE = case({UPGRADE: 1}, minutes=3 * 24 * 60, UpgradePending=("An upgrade has been pending for three days.", {}))


def rendered_rules(**values):
    command = f"helm template peat-gateway {CHART} --namespace peat --kube-version 1.34.0 --values -"
    output = run(*command.split(), "--show-only", "templates/monitoring.yaml",
                 input=json.dumps({"monitoring": {"alerts": True, **values}}))
    [rule] = filter(None, yaml.safe_load_all(output))
    return rule["spec"]["groups"]


def unit_test(name, values, minutes, firing, alerts):
    """Returns a case in promtool's format."""
    def series(pod, name):
        labels = ",".join(f'{label}="{value}"' for label, value in (SCOPE | on(pod)).items())
        return name.replace("{", f"{{{labels},") if "{" in name else f"{name}{{{labels}}}"

    def expected(alert):
        found = firing.get(alert["alert"].removeprefix("PeatGateway"), [])
        return [{"exp_labels": SCOPE | alert["labels"] | labels, "exp_annotations": alert["annotations"] | {"summary": summary}}
                for summary, labels in (found if isinstance(found, list) else [found])]

    samples = [{"series": series(*key), "values": value if isinstance(value, str) else f"{value}x{minutes}"}
               for key, value in values.items()]
    # Another release in the same Prometheus must neither raise nor hide an alert.
    others = [{"series": f'{metric}{{namespace="other",service="peat-gateway-peers",pod="gw-0"}}', "values": f"1x{minutes}"}
              for metric in ["up", READY, LEADER, "peat_alarm", "peat_sink_dead_letters_all"]]
    checks = [{"alertname": alert["alert"], "eval_time": f"{minutes}m", "exp_alerts": expected(alert)} for alert in alerts]
    return {"name": name, "interval": "1m", "input_series": samples + others, "alert_rule_test": checks}


class Monitoring(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.groups = rendered_rules(runbookUrl=URL)
        cls.alerts = cls.groups[0]["rules"]

    def promtool(self, groups, tests):
        self.assertTrue(shutil.which("promtool"), "promtool is missing; run this check with .ci/chart")
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "rules.yaml").write_text(json.dumps({"groups": groups}))
            Path(folder, "tests.yaml").write_text(json.dumps({"rule_files": ["rules.yaml"], "tests": tests}))
            run("promtool", "test", "rules", Path(folder, "tests.yaml"))

    def test_alerts_fire_in_their_cases_and_in_no_others(self):
        tested = {f"PeatGateway{alert}" for *_, firing in [*CASES.values(), FORGOTTEN_UPGRADE] for alert in firing}
        self.assertEqual(tested, {alert["alert"] for alert in self.alerts})
        self.promtool(self.groups, [unit_test(name, *case, self.alerts) for name, case in CASES.items()])
        # Evaluating every rule for three days would take most of a minute.
        upgrade = [alert for alert in self.alerts if alert["alert"] == "PeatGatewayUpgradePending"]
        self.promtool([{"name": "upgrade", "rules": upgrade}], [unit_test("upgrade", *FORGOTTEN_UPGRADE, upgrade)])

    def test_panels_are_valid_and_name_sinks(self):
        panels = json.loads((CHART / "files/dashboard.json").read_text())["panels"]
        targets = [(panel["title"], target["expr"]) for panel in panels for target in panel["targets"]]
        variables = {"$__rate_interval": "5m", "$namespace": SCOPE["namespace"], "$service": SCOPE["service"]}
        queries = [(title, re.sub(r"\$\w+", lambda name: variables[name[0]], query)) for title, query in targets]
        test = unit_test("panels", *case({LETTERS: 2}), [])
        test["promql_expr_test"] = [{"expr": dict(queries)["Dead letters"], "eval_time": "5m",
                                     "exp_samples": [{"labels": f'{{{SINK},name="billing"}}', "value": 2}]}]
        records = [{"record": f"panel{number}", "expr": query} for number, (_, query) in enumerate(queries)]
        self.promtool([{"name": "panels", "rules": records}], [test])

    def test_each_alert_has_a_row_and_a_runbook_in_the_manual(self):
        page = PAGE.read_text()
        anchors = [heading.lower().replace(" ", "-") for heading in re.findall(r"^### (.*)", page, re.M)]
        for alert in self.alerts:
            url, anchor = alert["annotations"]["runbook_url"].split("#")
            self.assertEqual(url, URL)
            self.assertIn(anchor, anchors)
            self.assertIn(f"| [`{alert['alert']}`](#{anchor}) | {alert['labels']['severity']} | {alert['for']} |", page)

    def test_a_relative_path_is_never_a_link(self):
        for alert in rendered_rules()[0]["rules"]:
            self.assertNotIn("runbook_url", alert["annotations"])
            self.assertTrue(alert["annotations"]["runbook"].startswith(f"{PAGE}#"))

    def test_the_manual_generates_the_same_rules_without_helm(self):
        [command] = re.findall(r"^(sed .*?) > peat-gateway\.rules\.yaml$", PAGE.read_text(), re.M | re.S)
        self.assertEqual(yaml.safe_load(run("sh", "-c", command))["groups"], self.groups)
