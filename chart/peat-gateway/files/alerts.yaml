# templates/monitoring.yaml substitutes the uppercase placeholders. docs/operations/monitoring.md does so with sed.
#
# - Every node reports the replicated state. Rules on that state read only ready nodes, whose copy is current, and drop
#   the pod from the labels, so that one problem is one alert.
# - Series with the label `org` need a token. After `or on (namespace, service)`, a rule falls back to a public total.
# - `topk` selects one name per sink while the nodes disagree during a rename.
groups:
  - name: peat-gateway
    rules:
      - alert: PeatGatewayScrapeFailing
        expr: max by (namespace, service) (up{SCOPE}) == 0 or absent(up{SCOPE})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus can't scrape any node, so no other alert can fire."
          description: "Read the error on the Targets page of Prometheus. 401 means that its token has expired or was revoked."
          runbook_url: "RUNBOOK#scrapes-fail"
      - alert: PeatGatewayNodeScrapeFailing
        expr: up{SCOPE} == 0 and on (namespace, service) up{SCOPE} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus can't scrape {{ $labels.pod }}."
          description: "The node is down or unreachable. Read the error on the Targets page of Prometheus."
          runbook_url: "RUNBOOK#scrapes-fail"
      - alert: PeatGatewayScrapeTokenExpiring
        expr: min by (namespace, service) (peat_scrape_token_expiry_timestamp_seconds{SCOPE}) - time() < 14 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The token that Prometheus uses expires in {{ $value | humanizeDuration }}."
          description: "Run `peat-gateway api-token rotate`, and give Prometheus the new secret."
          runbook_url: "RUNBOOK#the-scrape-token-expires"
      - alert: PeatGatewayScrapeTokenExpiringSoon
        expr: min by (namespace, service) (peat_scrape_token_expiry_timestamp_seconds{SCOPE}) - time() < 2 * 86400
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "Monitoring stops in {{ $value | humanizeDuration }}, when the token that Prometheus uses expires."
          description: "Run `peat-gateway api-token rotate`, and give Prometheus the new secret."
          runbook_url: "RUNBOOK#the-scrape-token-expires"
      # A ready node has a leader. The leader's absence from the metrics proves nothing unless all nodes are scraped.
      - alert: PeatGatewayNoLeader
        expr: |-
          (
            max by (namespace, service) (peat_cluster_is_ready{SCOPE}) == 0
            or count by (namespace, service) (count by (namespace, service, pod) (peat_cluster_is_ready{SCOPE})) >= REPLICAS
              unless on (namespace, service) up{SCOPE} == 0
          )
          unless on (namespace, service) (peat_cluster_is_leader{SCOPE} == 1 and peat_cluster_is_ready{SCOPE} == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no leader. Writes and event delivery have stopped."
          description: "Bring a majority of the nodes back with their volumes, and don't delete any volume."
          runbook_url: "RUNBOOK#no-leader"
      - alert: PeatGatewayNodeMissing
        expr: sum by (namespace, service) (peat_cluster_is_ready{SCOPE}) < REPLICAS
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value }} of REPLICAS nodes report that they are ready."
          description: "`peat-gateway ready` shows what a node is waiting for."
          runbook_url: "RUNBOOK#a-pod-is-not-ready"
      - alert: PeatGatewayRolloutWaiting
        expr: max by (namespace, service) (peat_rollout_waiting{SCOPE}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A rollout is waiting for a pod that is down or failing."
          description: "Fix that pod or roll back. Don't delete another pod in the meantime."
          runbook_url: "RUNBOOK#a-rollout-is-waiting"
      - alert: PeatGatewayUpgradePending
        expr: max by (namespace, service) (peat_problems{SCOPE,kind="upgrade"}) > 0
        for: 3d
        labels: {severity: warning}
        annotations:
          summary: "An upgrade has been pending for three days."
          description: "Finalize it with `peat-gateway cluster upgrade`, or roll back."
          runbook_url: "RUNBOOK#an-upgrade-is-pending"
      - alert: PeatGatewayFrequentElections
        expr: max by (namespace, service) (changes(peat_cluster_term{SCOPE}[15m])) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader is changing frequently."
          description: "Check for CPU throttling, slow disk syncs and packet loss between the nodes."
          runbook_url: "RUNBOOK#frequent-elections"
      - alert: PeatGatewayAlarm
        expr: peat_alarm{SCOPE, code!="receiving_snapshot"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Alarm {{ $labels.code }} is active on {{ $labels.pod }}."
          description: "`peat-gateway cluster status` shows each alarm and how to resolve it."
          runbook_url: "RUNBOOK#an-alarm"
      - alert: PeatGatewayVolumeFilling
        expr: peat_storage_free_bytes{SCOPE} / peat_storage_total_bytes{SCOPE} < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The volume of {{ $labels.pod }} has less than 15% free space."
          description: "Enlarge the volumes of all nodes, or limit the document history."
          runbook_url: "RUNBOOK#a-volume-fills-up"
      - alert: PeatGatewayBackupFailing
        expr: increase(peat_snapshot_failures_total{SCOPE}[2h]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} failed to save a snapshot."
          description: "`peat-gateway cluster backups` shows each node's last failure."
          runbook_url: "RUNBOOK#backups-fail"
      - alert: PeatGatewayBackupStale
        expr: time() - peat_snapshot_last_success_timestamp_seconds{SCOPE} > 2 * peat_snapshot_interval_seconds{SCOPE}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} has no recent backup."
          description: "`peat-gateway cluster backups` shows each node's last backup and last failure."
          runbook_url: "RUNBOOK#backups-fail"
      - alert: PeatGatewayBackupMissing
        expr: max by (namespace, service) (peat_snapshot_interval_seconds{SCOPE}) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "No node saves scheduled backups."
          description: "Set the chart's `backups.url` or `backups.claimName`."
          runbook_url: "RUNBOOK#backups-fail"
      - alert: PeatGatewayKubernetesFailing
        expr: peat_kubernetes_failing{SCOPE} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The Kubernetes task {{ $labels.duty }} is failing on {{ $labels.pod }}."
          description: "The pod's log and /health show the API server's response."
          runbook_url: "RUNBOOK#the-kubernetes-api-fails"
      - alert: PeatGatewayKeyProviderDown
        expr: peat_key_provider_available{SCOPE} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The key provider is not responding to {{ $labels.pod }}."
          description: "/health shows the provider's error. Check the egress rules and the provider credentials."
          runbook_url: "RUNBOOK#the-key-provider-is-down"
      - alert: PeatGatewayIdentityProviderFailing
        expr: peat_idps_failing{SCOPE} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} can't reach or trust an identity provider, so its users can't sign in."
          description: "`peat-gateway idp check` shows the cause, such as an untrusted CA or a missing egress rule."
          runbook_url: "RUNBOOK#an-identity-provider-is-failing"
      - alert: PeatGatewayCertificateExpiring
        expr: |-
          (
            label_replace(peat_peer_certificate_expiry_timestamp_seconds{SCOPE}, "certificate", "peer", "", "") > 0
            or label_replace(peat_peer_ca_expiry_timestamp_seconds{SCOPE}, "certificate", "peer CA", "", "") > 0
            or label_replace(peat_api_certificate_expiry_timestamp_seconds{SCOPE}, "certificate", "API", "", "") > 0
          ) - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate on {{ $labels.pod }} expires within 14 days."
          description: "Renew the certificate. Running nodes reload it automatically."
          runbook_url: "RUNBOOK#a-certificate-expires"
      - alert: PeatGatewayFileRejected
        expr: peat_file_refused{SCOPE} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} rejected its new {{ $labels.what }} file, and still uses the previous version."
          description: "/health shows the reason. Fix the file before the node restarts."
          runbook_url: "RUNBOOK#a-new-certificate-or-token-is-rejected"
      - alert: PeatGatewayTokenExpiring
        expr: |-
          max by (namespace, service, org, kind, name) (
            peat_token_expiry_timestamp_seconds{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) - time() < 14 * 86400
          or on (namespace, service) max by (namespace, service) (
            peat_tokens_expiring{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.name }}The {{ $labels.kind | toUpper }} token {{ . }} of {{ or $labels.org "the platform" }}
            {{- else }}A token{{ end }} expires within 14 days.
          description: "Replace it with `peat-gateway api-token rotate` or `peat-gateway scim enable`, or delete it."
          runbook_url: "RUNBOOK#a-token-expires"
      - alert: PeatGatewayDeviceCertificatesExpiring
        expr: |-
          max by (namespace, service) (peat_certificates_expiring{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1) > 0
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "Device certificates that expire within 7 days: {{ $value }}."
          description: "These devices are offline or aren't renewing. Connect them before their certificates expire."
          runbook_url: "RUNBOOK#device-certificates-expire"
      - alert: PeatGatewayCrlOutdated
        expr: peat_crls_failing{SCOPE} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A CRL on {{ $labels.pod }} is missing or out of date, so smart cards may be rejected."
          description: "`peat_crl_ok == 0` names the provider, and `peat-gateway idp check` shows the cause."
          runbook_url: "RUNBOOK#a-crl-is-missing-or-out-of-date"
      - alert: PeatGatewayDocumentQuota
        expr: |-
          max by (namespace, service) (peat_formations_near_document_quota{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Formations that use at least 80 % of their document quota: {{ $value }}."
          description: "`GET /document-totals` names them. Let documents expire with `peat-gateway formation policy`, or raise the quota."
          runbook_url: "RUNBOOK#a-formation-nears-its-document-quota"
      - alert: PeatGatewayQuotaNearLimit
        expr: |-
          max by (namespace, service, quota) (
            peat_quotas_near_limit{SCOPE,quota!="max_documents_per_formation"} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Organizations or formations that are close to {{ $labels.quota }}: {{ $value }}."
          description: "`peat-gateway problems` names them, and says what happens at the quota."
          runbook_url: "RUNBOOK#an-organization-nears-a-quota"
      - alert: PeatGatewayDiskFillingUp
        expr: |-
          min by (namespace, service, pod) (peat_disk_full_in_seconds{SCOPE}) >= 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.pod }} will be full in about {{ $value | humanizeDuration }}."
          description: "Enlarge the volume, or limit the history with `peat-gateway org set-retention`."
          runbook_url: "RUNBOOK#a-disk-is-filling-up"
      - alert: PeatGatewayNotifierFailing
        expr: |-
          max by (namespace, service) (peat_notifiers_failing{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Notifiers that can't deliver their messages: {{ $value }}."
          description: "`peat-gateway notifier list` shows the cause."
          runbook_url: "RUNBOOK#a-notifier-fails"
      - alert: PeatGatewayDevicesSilent
        expr: |-
          max by (namespace, service, org, formation) (
            peat_formation_devices{SCOPE,state="silent"} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) > 0
          or on (namespace, service) max by (namespace, service) (
            peat_devices{SCOPE,state="silent"} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            Silent devices{{ with $labels.org }} in {{ . }}/{{ $labels.formation }}{{ end }}: {{ $value }}.
          description: "`peat-gateway problems` names them. Mute planned silence, or retire a device."
          runbook_url: "RUNBOOK#devices-are-silent"
      - alert: PeatGatewayFormationLost
        expr: |-
          max by (namespace, service, org, formation) (
            peat_formation_lost{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) > 0
          or on (namespace, service) max by (namespace, service) (
            peat_formations_lost{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.org }}Formation {{ . }}/{{ $labels.formation }}{{ else }}A formation{{ end }}
            has no connected device.
          description: "If that is normal, set a contact interval with `peat-gateway device expect`."
          runbook_url: "RUNBOOK#devices-are-silent"
      - alert: PeatGatewayFormationIncomplete
        expr: |-
          max by (namespace, service, org, formation) (
            peat_formation_completeness{SCOPE,status=~"incomplete|unknown"} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          )
          or on (namespace, service) max by (namespace, service) (
            peat_mesh_completeness{SCOPE,status=~"incomplete|unknown"} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.org }}Formation {{ . }}/{{ $labels.formation }}{{ else }}A formation{{ end }}
            may be missing data from its devices.
          description: "`peat-gateway formation completeness` shows each gap and its remedy."
          runbook_url: "RUNBOOK#a-formation-is-incomplete"
      # Only the leader reports the lag. The range bridges a leader change, which would otherwise restart the wait.
      - alert: PeatGatewaySinkBehind
        expr: |-
          (max by (namespace, service, org, sink) (max_over_time(peat_cdc_lag_seconds{SCOPE}[2m])) > 300)
            * on (org, sink) group_left (name)
              topk by (org, sink) (1, peat_sink_info{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1)
          or on (namespace, service) max by (namespace, service) (max_over_time(peat_cdc_lag_max_seconds{SCOPE}[2m])) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.org }}Sink {{ . }}/{{ $labels.name }}{{ else }}A sink{{ end }} is lagging by more than 5 minutes."
          description: "`peat-gateway sink status` shows the sink's state and last error."
          runbook_url: "RUNBOOK#a-sink-is-behind"
      - alert: PeatGatewaySinkFailing
        expr: |-
          max by (namespace, service, org, sink) (
            peat_sink_state{SCOPE,state=~"waiting|suspended|off"} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) * on (org, sink) group_left (name)
              topk by (org, sink) (1, peat_sink_info{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1)
          or on (namespace, service) max by (namespace, service) (
            peat_sinks{SCOPE,state=~"waiting|suspended|off"} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.org }}Sink {{ . }}/{{ $labels.name }}{{ else }}A sink{{ end }} is not delivering events."
          description: "`peat-gateway sink status` shows the cause. A suspended or disabled sink needs `peat-gateway sink resume`."
          runbook_url: "RUNBOOK#a-sink-fails"
      - alert: PeatGatewaySinkDeadLetters
        expr: |-
          max by (namespace, service, org, sink) (
            peat_sink_dead_letters{SCOPE} > 0 and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) * on (org, sink) group_left (name)
              topk by (org, sink) (1, peat_sink_info{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1)
          or on (namespace, service) max by (namespace, service) (
            peat_sink_dead_letters_all{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Dead letters of {{ with $labels.org }}sink {{ . }}/{{ $labels.name }}{{ else }}all sinks{{ end }}: {{ $value }}."
          description: "Inspect them with `peat-gateway sink dead-letters list`, then redrive or discard them."
          runbook_url: "RUNBOOK#a-sink-has-dead-letters"
      - alert: PeatGatewayIngressDown
        expr: |-
          max by (namespace, service) (peat_ingress_up{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader is not consuming commands from NATS."
          description: "`peat-gateway ingress status --org ORG` shows the cause."
          runbook_url: "RUNBOOK#commands-over-nats-are-not-consumed"
      - alert: PeatGatewayIngressDeadLetters
        expr: |-
          max by (namespace, service, org) (
            peat_ingress_dead_letters{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) > 0
          or on (namespace, service) max by (namespace, service) (
            peat_ingress_dead_letters_all{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Failed commands over NATS of {{ or $labels.org \"all organizations\" }}: {{ $value }}."
          description: "Inspect them with `peat-gateway ingress dead-letters --org ORG`, then replay or discard them."
          runbook_url: "RUNBOOK#commands-over-nats-have-failed"
      - alert: PeatGatewayProblem
        expr: |-
          max by (namespace, service, kind) (
            peat_problems{SCOPE} and on (pod) peat_cluster_is_ready{SCOPE} == 1
          ) > 0
          and on (kind) peat_problems{kind=~"access|audit_forwarding|backup_key|backups_ahead|diverged_documents|excess_traffic|fips_keys|history|ingress_degraded|keys|mesh|mesh keys|moving_organizations|other_cluster|pending_enrollments|recovery_log|restored|restored_rotation|settings_conflict|trusted_proxy_names|two_voters|unmatched_people"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Problems of the kind {{ $labels.kind }}: {{ $value }}."
          description: "`peat-gateway problems` shows the cause and the remedy of each."
          runbook_url: "RUNBOOK#another-problem"
