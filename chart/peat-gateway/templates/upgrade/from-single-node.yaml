{{- /*
Keeps this chart from replacing a release of the single-node gateway's chart, which has the same name. That would
delete the release's volume, and with it the root of trust of every mesh.

Helm renders this directory first. With --reuse-values, the other templates would fail on their missing defaults.
*/}}
{{- $found := list }}
{{- range list "replicaCount" "storage" "encryption" "cdc" "metrics" "package" "sso" }}
{{- if hasKey $.Values . }}
{{- $found = append $found (printf "the value %s" .) }}
{{- end }}
{{- end }}
{{- range list "enabled" "accessModes" }}
{{- if hasKey ($.Values.persistence | default dict) . }}
{{- $found = append $found (printf "the value persistence.%s" .) }}
{{- end }}
{{- end }}

{{- $name := include "peat.name" . }}
{{- /* With --reset-values or a new values file, only the release's objects show which chart created it. */}}
{{- if and .Release.IsUpgrade (not (lookup "apps/v1" "StatefulSet" .Release.Namespace $name)) }}
{{- range $kind, $version := dict "Deployment" "apps/v1" "PersistentVolumeClaim" "v1" }}
{{- range (lookup $version $kind $.Release.Namespace "").items }}
{{- $isOwn := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name }}
{{- /* Only this chart also names a component. Under a parent chart, the release has objects of other charts too. */}}
{{- $labels := dig "metadata" "labels" dict . }}
{{- $isGateway := regexMatch (printf "^(peat-gateway|%s)-[0-9]" $.Chart.Name) (get $labels "helm.sh/chart") }}
{{- $isOld := and $isGateway (not (hasKey $labels "app.kubernetes.io/component")) }}
{{- if and $isOwn $isOld }}
{{- $found = append $found (printf "the %s %s" $kind .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- if $found }}
{{- fail (printf "found %s of the single-node gateway's chart. Upgrading its release would delete its volume, and with it the root of trust of every mesh. Keep that release, install this chart under another release name without the old values, and copy the data by setting import.claimName or import.postgresSecret: see docs/operations/migrate.md" (join ", " $found)) }}
{{- end }}

{{- if not (include "peat.seesCluster" .) }}
# Argo CD and `helm template` can't look up the single-node gateway's objects. Its Deployment has this name, and a
# selector is immutable, so applying this one over it fails before anything is pruned. It never runs a pod.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "peat.fullName" . | trunc 63 | trimSuffix "-" }}
  {{- include "peat.metadata" . | nindent 2 }}
    app.kubernetes.io/component: upgrade-guard
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
    kubernetes.io/description: >-
      Never runs a pod. It keeps this chart from replacing a release of the single-node gateway, and deleting its volume.
      See docs/reference/migration.md#detection-of-the-old-chart.
spec:
  replicas: 0
  {{- $labels := dict "peat-gateway/never-upgrade-the-single-node-gateway" "see-docs-operations-migrate.md" }}
  selector:
    matchLabels: {{ toJson $labels }}
  {{- $spec := dict "restartPolicy" "Always" "containers" (list (dict "name" "none" "args" (list "--version"))) | toYaml }}
  template: {{- include "peat.jobPod" (dict "root" . "component" "upgrade-guard" "spec" $spec "labels" $labels) | nindent 4 }}
{{- end }}
