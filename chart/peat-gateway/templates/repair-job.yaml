{{- /*
The Job that gives a cluster without a quorum the new template (ADR 0039). For an upgrade, it can't be a hook: pre-upgrade
hooks run before the template exists, and post-upgrade hooks only after --wait has succeeded.
*/}}
{{- if and (include "peat.guardsRollouts" .) .Values.replicas }}
{{- $name := include "peat.name" . }}
{{- $jobs := include "peat.repairJobs" . | fromJson }}
{{- with and .Values.networkPolicy.enabled .Values.networkPolicy.egress }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-repair
  {{- include "peat.metadata" $ | nindent 2 }}
    app.kubernetes.io/component: repair
spec:
  podSelector:
    matchLabels: {{- include "peat.componentLabels" (list $ "repair") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress:
    {{- include "peat.dnsEgress" $ | nindent 4 }}
    {{- toYaml . | nindent 4 }}
{{- end }}
{{- range $role, $job := $jobs }}
{{- /* An image that lacks the command prints its version and succeeds. Other images ignore the flag. */}}
{{- $args := list "--version" }}
{{- if ne $role "wait" }}
{{- $args = concat $args (list "repair-rollout" (printf "--stateful-set=%s" $name) "--kubernetes-url=https://kubernetes.default.svc") }}
{{- end }}
{{- if and (eq $role "repair") $jobs.wait }}
{{- $args = append $args (printf "--resume-job=%s" $jobs.wait) }}
{{- end }}
{{- $container := dict "name" "repair" "args" $args }}
{{- with ($.Values.secretsJob | default dict).image }}{{ $_ := set $container "image" (include "peat.image" (list $ .)) }}{{ end }}
{{- $account := include "peat.serviceAccount" $ | trimAll "\"" }}
{{- $spec := dict "serviceAccountName" $account "automountServiceAccountToken" (ne $role "wait") "containers" (list $container) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $job }}
  {{- include "peat.metadata" $ | nindent 2 }}
    app.kubernetes.io/component: repair
  annotations:
    {{- if eq $role "rollback" }}
    # A rollback reuses an earlier revision's objects, which were rendered before the cluster went down.
    helm.sh/hook: post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    {{- else }}
    # GitOps tools must not recreate the Job once it has expired.
    argocd.argoproj.io/hook: Sync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
    helm.toolkit.fluxcd.io/driftDetection: disabled
    {{- end }}
spec:
  {{- if eq $role "wait" }}
  # Helm 4's --wait fails on a failing pod as soon as all other objects are ready. A suspended Job isn't, so Helm keeps
  # waiting until the repair resumes this one.
  suspend: true
  {{- end }}
  # A late or repeated attempt could mistake an unrelated outage for the one that this deployment was to repair.
  backoffLimit: 0
  activeDeadlineSeconds: 600
  # Helm would wait indefinitely for a Job that has expired, whereas `kubectl apply` runs it again only then.
  ttlSecondsAfterFinished: {{ $jobs.rollback | empty | ternary 600 3600 }}
  template: {{- include "peat.jobPod" (dict "root" $ "component" "repair" "spec" (toYaml $spec)) | nindent 4 }}
{{- end }}
{{- end }}
