# templates/monitoring.yaml substitutes the uppercase placeholders.
groups:
  - name: peat-gateway
    rules:
      - alert: PeatGatewayNoLeader
        expr: absent(peat_cluster_is_leader{SCOPE} == 1 and peat_cluster_is_ready{SCOPE} == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no leader. Writes and event delivery have stopped."
          runbook_url: "RUNBOOK#no-leader"
      - alert: PeatGatewayNodeMissing
        expr: sum by (namespace, service) (peat_cluster_is_ready{SCOPE}) < REPLICAS
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value }} of REPLICAS nodes are ready."
          runbook_url: "RUNBOOK#a-pod-is-not-ready"
      - alert: PeatGatewayFrequentElections
        expr: max by (namespace, service) (changes(peat_cluster_term{SCOPE}[15m])) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader is changing frequently."
          runbook_url: "RUNBOOK#frequent-elections"
      - alert: PeatGatewayAlarm
        expr: peat_alarm{SCOPE} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Alarm {{ $labels.code }} is active on {{ $labels.pod }}."
          runbook_url: "RUNBOOK#an-alarm"
      - alert: PeatGatewayVolumeFilling
        expr: peat_storage_free_bytes{SCOPE} / peat_storage_total_bytes{SCOPE} < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The volume of {{ $labels.pod }} has less than 15% free space."
          runbook_url: "RUNBOOK#a-volume-fills-up"
      - alert: PeatGatewayKubernetesFailing
        expr: peat_kubernetes_failing{SCOPE} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The Kubernetes task {{ $labels.duty }} is failing on {{ $labels.pod }}."
          runbook_url: "RUNBOOK#the-kubernetes-api-fails"
      - alert: PeatGatewayCertificateExpiring
        expr: (peat_peer_certificate_expiry_timestamp_seconds{SCOPE} > 0) - time() < 14 * 86400
          or (peat_api_certificate_expiry_timestamp_seconds{SCOPE} > 0) - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A certificate on {{ $labels.pod }} expires within 14 days."
          runbook_url: "RUNBOOK#a-certificate-expires"
      - alert: PeatGatewayKeyProviderDown
        expr: peat_key_provider_available{SCOPE} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The key provider is not responding to {{ $labels.pod }}."
          runbook_url: "RUNBOOK#the-key-provider-is-down"
      - alert: PeatGatewaySinkBehind
        expr: peat_cdc_lag_seconds{SCOPE} > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Sink {{ $labels.sink }} is lagging by more than 5 minutes."
          runbook_url: "RUNBOOK#a-sink-is-behind"
      - alert: PeatGatewayBackupFailing
        expr: increase(peat_snapshot_failures_total{SCOPE}[2h]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} failed to save a snapshot."
          runbook_url: "RUNBOOK#backups-fail"
