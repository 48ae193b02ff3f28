{{/* CPU and memory of the pods. */}}

{{/* Converts a Kubernetes quantity, such as 250m or 2Gi, to a number. */}}
{{- define "peat.quantity" -}}
{{- $units := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) }}
{{- mulf (trimSuffix $unit (toString .)) (get $units $unit | default 1) }}
{{- end }}

{{/*
Returns the argument, a container's resources, as JSON. Kubernetes rejects a request above its limit, which a values file
that sets only a low limit would get from the default requests.
*/}}
{{- define "peat.resources" -}}
{{- $resources := deepCopy (. | default dict) }}
{{- $requests := $resources.requests | default dict }}
{{- range $name, $limit := $resources.limits }}
{{- if gt (include "peat.quantity" (get $requests $name | default 0) | float64) (include "peat.quantity" $limit | float64) }}
{{- $_ := set $requests $name $limit }}
{{- end }}
{{- end }}
{{- toJson $resources }}
{{- end }}

{{/*
The resources of a container that only calls an API, as JSON. It runs beside the gateway's pods, in what they leave of a
quota. A quota rejects a container that omits one of its resources, so this sets all that a quota can require of a node.
*/}}
{{- define "peat.smallResources" -}}
{{- $small := dict "cpu" "100m" "memory" "128Mi" }}
{{- $resources := dict }}
{{- range $kind := list "requests" "limits" }}
{{- $amounts := deepCopy $small }}
{{- $node := get ($.Values.resources | default dict) $kind | default dict }}
{{- if hasKey $node "ephemeral-storage" }}{{ $_ := set $amounts "ephemeral-storage" "64Mi" }}{{ end }}
{{- range $name, $amount := $amounts }}
{{- with get $node $name }}
{{- if lt (include "peat.quantity" . | float64) (include "peat.quantity" $amount | float64) }}{{ $_ := set $amounts $name . }}{{ end }}
{{- end }}
{{- end }}
{{- $_ := set $resources $kind $amounts }}
{{- end }}
{{- include "peat.resources" (mergeOverwrite $resources (deepCopy (get (.Values.jobs | default dict) "resources" | default dict))) }}
{{- end }}

{{/* Says what is wrong with the memory limit, if anything. */}}
{{- define "peat.memoryProblem" -}}
{{- with dig "limits" "memory" "" (.Values.resources | default dict) }}
{{- if lt (include "peat.quantity" . | float64) (include "peat.quantity" "512Mi" | float64) -}}
a node can run out of memory with a limit of {{ . }}, even while it only catches up: set resources.limits.memory to 512Mi or more
{{- end }}
{{- end }}
{{- end }}
