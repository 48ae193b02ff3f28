{{/* Whether the pods pause a rollout that would lose the quorum (ADR 0039). With --reuse-values, the value may be absent. */}}
{{- define "peat.guardsRollouts" }}{{ if and .Values.followStatefulSet (ne (toString .Values.guardRollouts) "false") }}yes{{ end }}{{ end }}

{{/* The Role's rules for the guard. Arguments: the StatefulSet's name, and the names of all its possible pods. */}}
{{- define "peat.rolloutRules" -}}
# Needed to raise the partition, and to select the revision of a pod that is recreated below it.
- apiGroups: [apps]
  resources: [statefulsets, statefulsets/status]
  resourceNames: [{{ first . }}]
  verbs: [patch]
# Needed to update a pod that is down before the others.
- apiGroups: [""]
  resources: [pods]
  resourceNames: {{ toJson (last .) }}
  verbs: [delete]
# Needed to mark the pod of a lost machine as not ready.
- apiGroups: [""]
  resources: [pods/status]
  resourceNames: {{ toJson (last .) }}
  verbs: [patch]
{{- end }}

{{/* Rejects the upgrades that the running pods can't make safe. Only Helm with cluster access can check this. */}}
{{- define "peat.rolloutGuard" -}}
{{- $name := include "peat.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $annotations := dig "metadata" "annotations" dict $set }}
{{- $stays := include "peat.guardsRollouts" . }}
{{- with and (not $stays) (get $annotations "peat-gateway/rollouts-paused") }}
{{- fail (printf "rollouts are paused (%s), and without guardRollouts and followStatefulSet nothing would resume them: fix that pod first, or see docs/operations/rollouts.md#force-a-rollout" .) }}
{{- end }}
{{- $running := dig "spec" "replicas" 0 $set | int }}
{{- $isGuarded := and $stays (eq (get $annotations "peat-gateway/guard-rollouts") "true") }}
{{- if and .Values.replicas (ge $running 3) (not $isGuarded) (ne (toString .Values.guardRollouts) "false") }}
{{- $down := list }}
{{- range until $running }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) }}
{{- $isReady := false }}
{{- range dig "status" "conditions" list $pod }}
{{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) }}
{{- end }}
{{- if or (not $isReady) (dig "metadata" "deletionTimestamp" "" $pod) }}
{{- $down = append $down (printf "%s-%d" $name .) }}
{{- end }}
{{- end }}
{{- /* Kubernetes restarts the highest ordinal first, whatever the state of the other pods. */}}
{{- $first := printf "%s-%d" $name (sub $running 1) }}
{{- if and (eq (len $down) (div (sub $running 1) 2 | int)) (not (has $first $down)) }}
{{- fail (printf "restarting %s would lose the quorum (not ready: %s), and the running pods can't pause a rollout: wait until all pods are ready, or set guardRollouts=false to accept an outage" $first (join ", " $down)) }}
{{- end }}
{{- end }}
{{- end }}
