{{- $monitoring := .Values.monitoring }}
{{- if $monitoring.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "peat.name" $ }}
  {{- include "peat.metadataWith" (list $ $monitoring.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "peat.releaseLabels" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: api
      scheme: {{ include "peat.scheme" . }}
      {{- with $monitoring.interval }}
      interval: {{ quote . }}
      {{- end }}
      {{- if ne .Values.tls.api.source "none" }}
      tlsConfig:
        serverName: {{ include "peat.apiHost" . }}
        ca:
          secret: {name: {{ include "peat.tlsSecret" (list . "api") }}, key: ca.crt}
      {{- end }}
      {{- with $monitoring.tokenSecret }}
      authorization:
        credentials: {{ toJson . }}
      {{- end }}
{{- end }}
{{- if $monitoring.alerts }}
{{- $scope := printf "namespace=%q,service=\"%s-peers\"" .Release.Namespace (include "peat.name" .) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "peat.name" $ }}
  {{- include "peat.metadataWith" (list $ $monitoring.labels) | nindent 2 }}
spec:
  {{- $rules := .Files.Get "files/alerts.yaml" | replace "SCOPE" $scope | replace "REPLICAS" (toString .Values.replicas) }}
  {{- $runbook := default "docs/operations/monitoring.md" $monitoring.runbookUrl | trim }}
  {{- /* Alertmanager and Grafana show runbook_url as a link, which a path in the repository can't be. */}}
  {{- if not (regexMatch "(?i)^https?://" $runbook) }}
  {{- $rules = replace "runbook_url:" "runbook:" $rules }}
  {{- end }}
  {{- replace "\"RUNBOOK" (quote $runbook | trimSuffix "\"") $rules | nindent 2 }}
{{- end }}
{{- if $monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "peat.name" $ }}-dashboard
  {{- include "peat.metadataWith" (list $ (dict "grafana_dashboard" "1")) | nindent 2 }}
data:
  peat-gateway.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
