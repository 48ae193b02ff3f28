{{/*
What depends on the cluster: scheduling, OpenShift and IP families. `helm upgrade --reuse-values` omits the defaults of
values that the previous chart lacked, so each of them may be missing.
*/}}

{{/*
Whether `lookup` sees a cluster, which it doesn't under Argo CD and `helm template`. A cluster returns a list even if it
is empty, or if Helm has yet to create the namespace.
*/}}
{{- define "peat.seesCluster" }}{{ if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}yes{{ end }}{{ end }}

{{/* Other charts in the same release may share the switch as global.openshift.enabled. */}}
{{- define "peat.openshift" -}}
{{- $switch := get (.Values.global | default dict) "openshift" }}
{{- if kindIs "map" $switch }}{{ $switch = $switch.enabled }}{{ end }}
{{- if $switch }}yes{{ end }}
{{- end }}

{{/* OpenShift assigns IDs from the namespace's range, and rejects a pod that requests the image's default ID. */}}
{{- define "peat.podSecurityContext" -}}
{{- $context := deepCopy (.Values.podSecurityContext | default dict) }}
{{- if include "peat.openshift" . }}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}
{{- if eq (int (get $context .)) 10001 }}{{ $_ := unset $context . }}{{ end }}
{{- end }}
{{- end }}
{{- toJson $context }}
{{- end }}

{{/* Placement of the gateway's pods. A node affinity of the user's doesn't remove the rule that keeps them apart. */}}
{{- define "peat.placement" -}}
{{- $selector := dict "matchLabels" (include "peat.nodeLabels" . | fromYaml) }}
{{- $machine := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
{{- $apart := dict "requiredDuringSchedulingIgnoredDuringExecution" (list $machine) }}
{{- if ne .Values.spread "required" }}
{{- $apart = dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $machine)) }}
{{- end }}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- $_ := set $affinity "podAntiAffinity" ($affinity.podAntiAffinity | default $apart) }}
{{- $zones := dict "topologyKey" "topology.kubernetes.io/zone" "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway" -}}
affinity: {{ toJson $affinity }}
topologySpreadConstraints:
  {{- range .Values.topologySpreadConstraints | default (list $zones) }}
  - {{ set (deepCopy .) "labelSelector" (.labelSelector | default $selector) | toJson }}
  {{- end }}
{{- end }}

{{/* The IP family fields of a Service, from its values. */}}
{{- define "peat.ipFamilies" -}}
{{- with .ipFamilyPolicy }}
ipFamilyPolicy: {{ . }}
{{- end }}
{{- with .ipFamilies }}
ipFamilies: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The load balancer fields of a Service, from its values. Kubernetes rejects them for any other type. */}}
{{- define "peat.loadBalancer" -}}
{{- if eq .type "LoadBalancer" }}
{{- range $field, $value := pick . "loadBalancerClass" "loadBalancerSourceRanges" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The egress rules of a network policy that allow DNS. */}}
{{- define "peat.dnsEgress" -}}
- ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
{{- if include "peat.openshift" . }}
# Policies apply to the port of the DNS pods, not to that of their Service.
- ports: [{protocol: UDP, port: 5353}, {protocol: TCP, port: 5353}]
  to:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}
{{- end }}
{{- end }}
