{{/* The host of PEAT_PUBLIC_URL, if the API's certificate should and can have it. */}}
{{- define "peat.certifiedHost" -}}
{{- /* A proxy has its own certificate, and an issuer that is limited to internal names would stop renewing this one. */}}
{{- $hasProxy := or .Values.ingress.enabled .Values.httpRoute.enabled .Values.trustedProxy.namespace }}
{{- if not (and $hasProxy (eq .Values.tls.api.source "certManager")) }}
{{- $url := .Values.settings.PEAT_PUBLIC_URL | default "" | trim | lower }}
{{- $pattern := `^https?://([a-z0-9_.-]+|\[[0-9a-f:.]+\])(:[0-9]*)?(/.*)?$` }}
{{- if regexMatch $pattern $url }}{{ regexReplaceAll $pattern $url "${1}" | trimAll "[]." }}{{ end }}
{{- end }}
{{- end }}

{{/* Splits a list of hosts into `dnsNames` and `ipAddresses`, as JSON. */}}
{{- define "peat.splitHosts" -}}
{{- $hosts := dict "dnsNames" list "ipAddresses" list }}
{{- range . }}
{{- $kind := regexMatch "^[0-9]+([.][0-9]+){3}$|:" . | ternary "ipAddresses" "dnsNames" }}
{{- $_ := set $hosts $kind (append (get $hosts $kind) .) }}
{{- end }}
{{- toJson $hosts }}
{{- end }}

{{/* The names and addresses in the certificates, as YAML with the keys `peer` and `api`. */}}
{{- define "peat.certificateNames" -}}
{{- $name := include "peat.name" . }}
{{- $peers := include "peat.peersHost" . }}
{{- $domain := .Values.clusterDomain | default "cluster.local" | trimSuffix "." | lower }}
{{- $api := list (include "peat.apiHost" .) }}
{{- range list $name (printf "%s-peers" $name) (printf "*.%s-peers" $name) }}
{{- $qualified := printf "%s.%s" . $.Release.Namespace }}
{{- /* Verifiers reject a wildcard that is followed by a single label. */}}
{{- if not (hasPrefix "*" .) }}{{ $api = append $api . }}{{ end }}
{{- $api = concat $api (list $qualified (printf "%s.svc" $qualified) (printf "%s.svc.%s" $qualified $domain)) }}
{{- end }}
{{- $api = concat $api (list "localhost") .Values.tls.api.dnsNames (list (include "peat.certifiedHost" .)) | compact | uniq }}
{{- toYaml (dict "peer" (list $peers (printf "*.%s" $peers)) "api" $api) }}
{{- end }}

{{/*
A Secret that an earlier version of the chart rendered, as JSON, or {}. Arguments: the root context and the name.
Such a Secret stays in the release, because Helm would otherwise delete it or fail to roll back (ADR 0059).
*/}}
{{- define "peat.helmSecret" -}}
{{- $release := (first .).Release }}
{{- $found := lookup "v1" "Secret" $release.Namespace (last .) }}
{{- $isOwn := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $found) $release.Name }}
{{- $isManaged := eq (dig "metadata" "labels" "app.kubernetes.io/managed-by" "" $found) "Helm" }}
{{- $isReplaced := dig "metadata" "annotations" "cert-manager.io/certificate-name" "" $found }}
{{- and $isOwn $isManaged (not $isReplaced) (hasKey $found "data") | ternary $found dict | toJson }}
{{- end }}

{{/* The arguments that select the Secrets that the Job is responsible for, as a JSON list. */}}
{{- define "peat.secretsJobArgs" -}}
{{- $args := list }}
{{- /* A new key couldn't decrypt the backup, and being immutable, it would keep the real one from being synced. */}}
{{- $isRestoring := has "restore" (.Values.maintenance.args | default list) }}
{{- range $secret := include "peat.secretSettings" . | fromYaml }}
{{- if and $secret.generated (not (and $isRestoring (eq $secret.key "kek"))) (not (include "peat.helmSecret" (list $ $secret.name) | fromJson)) }}
{{- $args = append $args (printf "--create=%s" $secret.key) }}
{{- end }}
{{- end }}
{{- range $use, $names := include "peat.certificateNames" . | fromYaml }}
{{- if eq (get $.Values.tls $use).source "chart" }}
{{- if not (include "peat.helmSecret" (list $ (include "peat.tlsSecret" (list $ $use))) | fromJson) }}
{{- $args = append $args (printf "--%s-names=%s" $use (join "," $names)) }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $args }}
{{- end }}

{{/* The metadata of the Job and the objects that it needs. Arguments: the root context and the hook's weight. */}}
{{- define "peat.secretsHook" -}}
{{ include "peat.metadata" (first .) }}
  app.kubernetes.io/component: secrets
annotations:
  # Argo CD treats these as a PreSync hook with a sync wave. kubectl ignores them.
  helm.sh/hook: pre-install,pre-upgrade
  helm.sh/hook-weight: {{ last . | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{/* The Job's pod template. */}}
{{- define "peat.secretsPod" -}}
{{- $name := include "peat.name" . }}
{{- $job := .Values.secretsJob | default dict }}
{{- $args := concat (list "init-secrets" (printf "--stateful-set=%s" $name) "--kubernetes-url=https://kubernetes.default.svc") (include "peat.secretsJobArgs" . | fromJsonArray) }}
{{- range $key, $value := merge (include "peat.releaseLabels" . | fromYaml) (include "peat.commonLabels" . | fromJson) }}
{{- $args = append $args (printf "--label=%s=%v" $key $value) }}
{{- end }}
{{- /* Uninstalling an earlier version of the chart kept the key and the volumes, but deleted the CAs. */}}
{{- $isReinstall := and .Release.IsInstall (include "peat.helmSecret" (list . (printf "%s-kek" $name)) | fromJson) }}
{{- if or $job.allowNewCA $isReinstall }}
{{- $args = append $args "--allow-new-ca" }}
{{- end }}
{{- $container := dict "name" "secrets" "args" $args }}
{{- with $job.image }}{{ $_ := set $container "image" (include "peat.image" (list $ .)) }}{{ end }}
{{- $account := $job.serviceAccountName | default (printf "%s-secrets" $name) }}
{{- $spec := dict "serviceAccountName" $account "automountServiceAccountToken" true "containers" (list $container) }}
{{- include "peat.jobPod" (dict "root" . "component" "secrets" "spec" (toYaml $spec)) }}
{{- end }}
