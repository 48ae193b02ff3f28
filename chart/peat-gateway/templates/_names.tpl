{{- define "peat.name" -}}
{{ contains .Chart.Name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) }}
{{- end }}

{{/* Host names of the API Service and the headless Service. */}}
{{- define "peat.apiHost" -}}
{{ include "peat.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}
{{- define "peat.peersHost" -}}
{{ include "peat.name" . }}-peers.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "peat.publicHost" -}}
{{ (required "an ingress, a route and UDS need a host: set settings.PEAT_PUBLIC_URL to https://HOST" .Values.settings.PEAT_PUBLIC_URL | urlParse).hostname }}
{{- end }}

{{/* Name of the headless Service in the proxy's namespace. Releases in several namespaces may share that proxy. */}}
{{- define "peat.proxyService" -}}
{{ include "peat.name" . }}-proxy-{{ sha256sum .Release.Namespace | trunc 8 }}
{{- end }}

{{- define "peat.scheme" -}}
{{ eq .Values.tls.api.source "none" | ternary "http" "https" }}
{{- end }}

{{/* Arguments: the root context, and "peer" or "api". */}}
{{- define "peat.tlsSecret" -}}
{{- $tls := get (first .).Values.tls (last .) -}}
{{ eq $tls.source "secret" | ternary $tls.secretName (printf "%s-%s-tls" (include "peat.name" (first .)) (last .)) }}
{{- end }}

{{/* The source of each secret setting, as YAML. Defaults to the Secrets that the chart generates. */}}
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

{{/* The namespace and common labels. The caller may append more labels. */}}
{{- define "peat.metadata" -}}
namespace: {{ quote .Release.Namespace }}
labels:
  {{- include "peat.releaseLabels" . | nindent 2 }}
  app.kubernetes.io/version: {{ quote .Chart.AppVersion }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}
