{{/* CPU, memory and volumes of the pods. */}}

{{/* Converts a Kubernetes quantity, such as 250m or 2Gi, to a number. */}}
{{- define "peat.quantity" -}}
{{- $units := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) }}
{{- mulf (trimSuffix $unit (toString .)) (get $units $unit | default 1) }}
{{- end }}

{{/*
The `resources` value, as JSON. Arguments: the root context, and upper bounds for the requests. Kubernetes rejects a
request above its limit, which a values file that sets only a low limit would get from the default requests.
*/}}
{{- define "peat.resources" -}}
{{- $resources := deepCopy ((first .).Values.resources | default dict) }}
{{- $requests := $resources.requests | default dict }}
{{- range list ($resources.limits | default dict) (last .) }}
{{- range $name, $bound := . }}
{{- if gt (include "peat.quantity" (get $requests $name | default 0) | float64) (include "peat.quantity" $bound | float64) }}
{{- $_ := set $requests $name $bound }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $resources }}
{{- end }}

{{/* Says what is wrong with the memory limit, if anything. */}}
{{- define "peat.memoryProblem" -}}
{{- with dig "limits" "memory" "" (.Values.resources | default dict) }}
{{- if lt (include "peat.quantity" . | float64) (include "peat.quantity" "512Mi" | float64) -}}
a node can run out of memory with a limit of {{ . }}, even while it only catches up: set resources.limits.memory to 512Mi or more
{{- end }}
{{- end }}
{{- end }}

{{/* The claim templates. They are immutable, so the values of every release must keep rendering the same ones. */}}
{{- define "peat.claimTemplates" -}}
{{- $data := .Values.persistence }}
{{- $claims := dict "data" $data }}
{{- with .Values.fileSinks }}
{{- if .size }}{{ $_ := set $claims "sinks" (dict "size" .size "storageClass" (.storageClass | default $data.storageClass)) }}{{ end }}
{{- end }}
{{- range $name, $claim := $claims }}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    name: {{ $name }}
    {{- with $data.labels }}
    labels: {{ toJson . }}
    {{- end }}
    {{- with $data.annotations }}
    annotations: {{ toJson . }}
    {{- end }}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with $claim.storageClass }}
    storageClassName: {{ quote . }}
    {{- end }}
    resources:
      requests: {storage: {{ quote $claim.size }}}
{{- end }}
{{- end }}
