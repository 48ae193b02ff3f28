{{- define "peat.appName" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/* The conventional Helm name of the release's objects, at any length. */}}
{{- define "peat.fullName" -}}
{{- $app := .Values.nameOverride | default .Chart.Name -}}
{{ .Values.fullnameOverride | default (contains $app .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $app)) }}
{{- end }}

{{/*
The prefix of all object names. It has at most 45 characters, which leaves 18 for suffixes. The hash keeps long names
distinct if they differ only at the end.
*/}}
{{- define "peat.name" -}}
{{- $name := include "peat.fullName" . -}}
{{ gt (len $name) 45 | ternary (printf "%s-%s" (trunc 36 $name | trimAll "-.") (sha256sum $name | trunc 8)) $name }}
{{- end }}

{{- define "peat.createsServiceAccount" }}{{ if dig "create" true .Values.serviceAccount }}yes{{ end }}{{ end }}

{{/* Quoted. There is no fallback to `default`, which would give the gateway's Role to every pod in the namespace. */}}
{{- define "peat.serviceAccount" -}}
{{- if not (or .Values.serviceAccount.name (include "peat.createsServiceAccount" .)) }}
{{- fail "serviceAccount.create is false: set serviceAccount.name to an existing service account" }}
{{- end }}
{{- .Values.serviceAccount.name | default (include "peat.name" .) | quote }}
{{- end }}

{{/* Host names of the API Service and the headless Service. */}}
{{- define "peat.apiHost" -}}
{{ include "peat.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}
{{- define "peat.peersHost" -}}
{{ include "peat.name" . }}-peers.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "peat.publicHost" -}}
{{ (required "an ingress, a route and UDS need a host: set settings.PEAT_PUBLIC_URL to https://HOST" .Values.settings.PEAT_PUBLIC_URL | urlParse).hostname }}
{{- end }}

{{/* Name of the headless Service in the proxy's namespace. Releases in several namespaces may share that proxy. */}}
{{- define "peat.proxyService" -}}
{{ include "peat.name" . }}-proxy-{{ sha256sum .Release.Namespace | trunc 8 }}
{{- end }}

{{- define "peat.scheme" -}}
{{ eq .Values.tls.api.source "none" | ternary "http" "https" }}
{{- end }}

{{/* Arguments: the root context, and "peer" or "api". */}}
{{- define "peat.tlsSecret" -}}
{{- $tls := get (first .).Values.tls (last .) -}}
{{ eq $tls.source "secret" | ternary $tls.secretName (printf "%s-%s-tls" (include "peat.name" (first .)) (last .)) }}
{{- end }}

{{/* The source of each secret setting, as YAML. Defaults to the Secrets that the chart generates. */}}
{{- define "peat.secretSettings" -}}
{{- $all := deepCopy .Values.secretSettings }}
{{- range $variable, $key := dict "PEAT_ADMIN_TOKEN" "admin-token" "PEAT_CLUSTER_TOKEN" "cluster-token" "PEAT_KEK" "kek" }}
{{- if not (hasKey $all $variable) }}
{{- $_ := set $all $variable (dict "name" (printf "%s-%s" (include "peat.name" $) $key) "key" $key "generated" true) }}
{{- end }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{/* Claims and Secrets are found by name, so a renamed release would start as an empty cluster with a new key. */}}
{{- define "peat.renameGuard" -}}
{{- $wanted := list (include "peat.name" .) (include "peat.appName" .) }}
{{- $installed := list }}
{{- if .Release.IsUpgrade }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $labels := dig "spec" "selector" "matchLabels" dict . }}
{{- $isOwn := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name }}
{{- /* A parent chart may include this one under several aliases. Older releases have no chart label. */}}
{{- $chart := dig "metadata" "labels" "helm.sh/chart" (printf "%s-0" (get $labels "app.kubernetes.io/name")) . }}
{{- if and $isOwn (regexMatch (printf "^%s-[0-9]" $.Chart.Name) $chart) }}
{{- $installed = append $installed (list .metadata.name (get $labels "app.kubernetes.io/name")) }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $installed (not (has $wanted $installed)) }}
{{- $was := first $installed }}
{{- fail (printf "an installed release can't be renamed, because its volumes and its key are found by name: restore the previous overrides, or set fullnameOverride=%s and nameOverride=%s" (first $was) (last $was)) }}
{{- end }}
{{- end }}
