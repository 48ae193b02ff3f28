# Input for `promtool test rules`: after 20 minutes two pods disappear, and the third still reports itself as the leader.
rule_files: [rules.yaml]
tests:
  - interval: 1m
    input_series:
      - series: peat_cluster_is_leader{namespace="peat", service="peat-gateway-peers", pod="0"}
        values: 1+0x40
      - series: peat_cluster_is_ready{namespace="peat", service="peat-gateway-peers", pod="0"}
        values: 1+0x20 0+0x19
      - series: peat_cluster_is_ready{namespace="peat", service="peat-gateway-peers", pod="1"}
        values: 1+0x20 stale
      - series: peat_cluster_is_ready{namespace="peat", service="peat-gateway-peers", pod="2"}
        values: 1+0x20 stale
    promql_expr_test:
      - {expr: ALERTS, eval_time: 19m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="PeatGatewayNoLeader"}', value: 1}
          - {labels: '{alertname="PeatGatewayNodeMissing"}', value: 1}
