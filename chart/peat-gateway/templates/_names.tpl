{{- define "peat.name" -}}
{{ contains .Chart.Name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) }}
{{- end }}

{{/* The host names of the API's Service and of the headless Service. */}}
{{- define "peat.apiHost" -}}
{{ include "peat.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}
{{- define "peat.peersHost" -}}
{{ include "peat.name" . }}-peers.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "peat.publicHost" -}}
{{ (required "an ingress, a route and UDS need a host: set settings.PEAT_PUBLIC_URL to https://HOST" .Values.settings.PEAT_PUBLIC_URL | urlParse).hostname }}
{{- end }}

{{/* The headless Service in the proxy's namespace, which releases of several namespaces may share. */}}
{{- define "peat.proxyService" -}}
{{ include "peat.name" . }}-proxy-{{ sha256sum .Release.Namespace | trunc 8 }}
{{- end }}

{{- define "peat.scheme" -}}
{{ eq .Values.tls.api.source "none" | ternary "http" "https" }}
{{- end }}

{{/* Takes the root and "peer" or "api". */}}
{{- define "peat.tlsSecret" -}}
{{- $tls := get (first .).Values.tls (last .) -}}
{{ eq $tls.source "secret" | ternary $tls.secretName (printf "%s-%s-tls" (include "peat.name" (first .)) (last .)) }}
{{- end }}

{{/* Where each secret setting comes from, as YAML: the chart's own Secrets unless the values name others. */}}
{{- define "peat.secretSettings" -}}
{{- $all := deepCopy .Values.secretSettings }}
{{- range $variable, $key := dict "PEAT_ADMIN_TOKEN" "admin-token" "PEAT_CLUSTER_TOKEN" "cluster-token" "PEAT_KEK" "kek" }}
{{- if not (hasKey $all $variable) }}
{{- $_ := set $all $variable (dict "name" (printf "%s-%s" (include "peat.name" $) $key) "key" $key "generated" true) }}
{{- end }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{- define "peat.releaseLabels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{- define "peat.nodeLabels" -}}
{{ include "peat.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* The namespace and the labels; a template may add labels below. */}}
{{- define "peat.metadata" -}}
namespace: {{ quote .Release.Namespace }}
labels:
  {{- include "peat.releaseLabels" . | nindent 2 }}
  app.kubernetes.io/version: {{ quote .Chart.AppVersion }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}
