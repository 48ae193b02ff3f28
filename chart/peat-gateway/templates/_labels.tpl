{{/*
Selectors use only the name, the instance and the component, and no value can change a pod's component. The user's labels
therefore never change an immutable selector, or which pods a Service, a policy or a monitor selects.
*/}}

{{/* Merges a list of maps into one, as JSON. A later entry replaces an earlier one even if it is empty, unlike with `merge`. */}}
{{- define "peat.overlay" -}}
{{- $result := dict }}
{{- range . }}
{{- range $key, $value := . }}{{ $_ := set $result $key $value }}{{ end }}
{{- end }}
{{- toJson $result }}
{{- end }}

{{- define "peat.releaseLabels" -}}
app.kubernetes.io/name: {{ include "peat.appName" . }}
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{/* The labels that select a component's pods. Arguments: the root context and the component. */}}
{{- define "peat.componentLabels" -}}
{{ include "peat.releaseLabels" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "peat.nodeLabels" -}}
{{ include "peat.componentLabels" (list . "node") }}
{{- end }}

{{/* commonLabels without those that the chart, Helm or the gateway select by, as JSON. */}}
{{- define "peat.commonLabels" -}}
{{- $labels := .Values.commonLabels | default dict }}
{{- $labels = omit $labels "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component" }}
{{- omit $labels "app.kubernetes.io/managed-by" "helm.sh/chart" "peat-gateway/leader" | toJson }}
{{- end }}

{{/* A pod's labels, as JSON. Arguments: the root context, and maps that take precedence over the user's labels. */}}
{{- define "peat.podLabels" -}}
{{- $root := first . }}
{{- $layers := concat (list (include "peat.commonLabels" $root | fromJson) $root.Values.podLabels) (rest .) }}
{{- /* The mesh Service would route devices to any of the gateway's pods that has this label. */}}
{{- omit (include "peat.overlay" $layers | fromJson) "peat-gateway/leader" | toJson }}
{{- end }}

{{/* An object's namespace and labels. The caller may append the label app.kubernetes.io/component. */}}
{{- define "peat.metadata" -}}
{{ include "peat.metadataWith" (list . dict) }}
{{- end }}

{{/* Like peat.metadata. Arguments: the root context, and further labels, which take precedence. */}}
{{- define "peat.metadataWith" -}}
{{- $root := first . }}
{{- $own := include "peat.releaseLabels" $root | fromYaml }}
{{- $_ := set $own "app.kubernetes.io/version" $root.Chart.AppVersion }}
{{- $_ := set $own "app.kubernetes.io/managed-by" $root.Release.Service }}
{{- $_ := set $own "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_" | trunc 63 | trimAll "-._") }}
{{- $labels := include "peat.overlay" (list (include "peat.commonLabels" $root | fromJson) $own (last .)) | fromJson -}}
namespace: {{ quote $root.Release.Namespace }}
labels: {{- toYaml $labels | nindent 2 }}
{{- end }}
