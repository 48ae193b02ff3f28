{{/*
The pod template of everything except the gateway's pods: all Jobs, the test and the idle Deployment. The argument is a dict:

  root       the root context
  component  the label app.kubernetes.io/component. Never `node`, by which the Services and the StatefulSet select.
  spec       the fields of the pod's spec that differ from the shared ones, as YAML. The same goes for each container.
  resources  the containers' resources, as JSON. Defaults to peat.smallResources.
  labels     further labels, optional
*/}}
{{- define "peat.jobPod" -}}
{{- $root := .root }}
{{- $jobs := $root.Values.jobs | default dict }}
{{- $own := fromYaml .spec }}
{{- with $own.Error }}{{ fail (printf "could not render the %s pod: %s" $.component .) }}{{ end }}

{{- /* A service mesh's sidecar would keep the pod from completing. UDS has none, and its policy denies the opt-out. */}}
{{- $optOut := dict "labels" dict "annotations" dict }}
{{- if not $root.Values.uds.enabled }}
{{- $optOut = dict "labels" (dict "sidecar.istio.io/inject" "false") "annotations" (dict "linkerd.io/inject" "disabled") }}
{{- end }}
{{- $identity := include "peat.componentLabels" (list $root .component) | fromYaml }}
{{- $labels := include "peat.podLabels" (list $root $optOut.labels $jobs.podLabels .labels $identity) | fromJson }}
{{- $metadata := dict "labels" $labels }}
{{- with include "peat.overlay" (list $optOut.annotations $jobs.podAnnotations) | fromJson }}
{{- $_ := set $metadata "annotations" . }}
{{- end }}

{{- $container := include "peat.container" $root | fromYaml }}
{{- $_ := set $container "resources" (.resources | default (include "peat.smallResources" $root) | fromJson) }}
{{- range $field, $containers := pick $own "initContainers" "containers" }}
{{- $complete := list }}
{{- range $containers }}
{{- $complete = append $complete (include "peat.overlay" (list $container .) | fromJson) }}
{{- end }}
{{- $_ := set $own $field $complete }}
{{- end }}
{{- $defaults := dict "restartPolicy" "Never" "automountServiceAccountToken" false }}
{{- $spec := include "peat.overlay" (list (include "peat.pod" $root | fromYaml) $defaults $own) | fromJson }}
{{- toYaml (dict "metadata" $metadata "spec" $spec) }}
{{- end }}
