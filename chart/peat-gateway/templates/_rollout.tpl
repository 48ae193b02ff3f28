{{/* Whether the pods pause a rollout that would lose the quorum (ADR 0039). With --reuse-values, the value may be absent. */}}
{{- define "peat.guardsRollouts" }}{{ if and .Values.followStatefulSet (ne (toString .Values.guardRollouts) "false") }}yes{{ end }}{{ end }}

{{/* The Role's rules for the guard. Arguments: the root context, and the names of all possible pods. */}}
{{- define "peat.rolloutRules" -}}
# Needed to raise the partition, and to select the revision of a pod that is recreated below it.
- apiGroups: [apps]
  resources: [statefulsets, statefulsets/status]
  resourceNames: [{{ include "peat.name" (first .) }}]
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
{{- with (include "peat.repairJobs" (first .) | fromJson).wait }}
# Needed to resume the Job that keeps Helm waiting during a repair.
- apiGroups: [batch]
  resources: [jobs]
  resourceNames: [{{ . }}]
  verbs: [patch]
{{- end }}
{{- end }}

{{/* Whether a pod is ready, and isn't terminating. */}}
{{- define "peat.isPodReady" -}}
{{- range dig "status" "conditions" list . }}
{{- if and (eq .type "Ready") (eq .status "True") (not (dig "metadata" "deletionTimestamp" "" $)) }}yes{{ end }}
{{- end }}
{{- end }}

{{/* Whether the installed release has no quorum or a failing pod, or a pause that no pod is left to lift. */}}
{{- define "peat.mayNeedRepair" -}}
{{- $name := include "peat.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- /* After `kubectl delete --cascade=orphan`, there are pods but no StatefulSet. */}}
{{- $installed := dig "spec" "replicas" (.Release.IsUpgrade | ternary .Values.replicas 0) $set | int }}
{{- $ready := 0 }}
{{- $isFailing := false }}
{{- range until $installed }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) }}
{{- if include "peat.isPodReady" $pod }}
{{- $ready = add1 $ready }}
{{- else }}
{{- $isFailing = or $isFailing (eq (dig "status" "phase" "" $pod) "Pending") }}
{{- range dig "status" "containerStatuses" list $pod }}
{{- $isFailing = or $isFailing (gt (int .restartCount) 0) }}
{{- end }}
{{- end }}
{{- end }}
{{- $isPaused := dig "metadata" "annotations" "peat-gateway/rollouts-paused" "" $set }}
{{- if or $isFailing (and (le (mul $ready 2) $installed) (or $installed $isPaused)) }}yes{{ end }}
{{- end }}

{{/*
The names of the Jobs in repair-job.yaml that this deployment needs, as JSON with the keys `repair`, `wait` and `rollback`.
Helm gets the first two only if pods are down. Without cluster access, any deployment may be a repair.
*/}}
{{- define "peat.repairJobs" -}}
{{- $name := include "peat.name" . }}
{{- /* Jobs are immutable, so each deployment gets its own. */}}
{{- $hash := list .Release.Revision .Chart.Version .Values | toJson | sha256sum | trunc 8 }}
{{- $jobs := dict }}
{{- /* With cluster access, even an empty list is an object. */}}
{{- if not (lookup "apps/v1" "StatefulSet" .Release.Namespace "") }}
{{- $_ := set $jobs "repair" (printf "%s-repair-%s" $name $hash) }}
{{- else if .Values.replicas }}
{{- $_ := set $jobs "rollback" (printf "%s-rollback" $name) }}
{{- if include "peat.mayNeedRepair" . }}
{{- $_ := set $jobs "repair" (printf "%s-repair-%s" $name $hash) }}
{{- $_ := set $jobs "wait" (printf "%s-wait-%s" $name $hash) }}
{{- end }}
{{- end }}
{{- toJson $jobs }}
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
{{- if not (include "peat.isPodReady" $pod) }}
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
