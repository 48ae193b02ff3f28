{{/* Rejects invalid combinations of individually valid values. */}}
{{- define "peat.guards" -}}
{{- $name := include "peat.name" . }}
{{- $replicas := int .Values.replicas }}
{{- include "peat.renameGuard" . }}
{{- include "peat.claimGuard" . }}
{{- include "peat.envFromGuard" . }}
{{- include "peat.rolloutGuard" . }}
{{- if and (not $replicas) (eq (get (.Values.persistentVolumeClaimRetentionPolicy | default dict) "whenScaled") "Delete") }}
{{- fail "scaling to 0 would delete every data volume: set persistentVolumeClaimRetentionPolicy.whenScaled to Retain" }}
{{- end }}
{{- if and $replicas (eq (mod $replicas 2) 0) }}
{{- fail (printf "%d replicas tolerate no more failures than %d: choose an odd number" $replicas (sub $replicas 1)) }}
{{- end }}

{{- $evictions := dig "maxUnavailable" 1 (.Values.podDisruptionBudget | default dict) | int }}
{{- if and $replicas (gt $evictions 1) (ge (mul $evictions 2) $replicas) }}
{{- fail (printf "evicting %d of %d pods would lose the quorum: lower podDisruptionBudget.maxUnavailable" $evictions $replicas) }}
{{- end }}
{{- /* An installed release may already have such a limit, and its upgrade only gets a note. */}}
{{- with and .Release.IsInstall (include "peat.memoryProblem" .) }}{{ fail . }}{{ end }}
{{- range $key, $service := dict "service" .Values.service "mesh.service" .Values.mesh.service }}
{{- if and $service.loadBalancerSourceRanges (eq $service.type "NodePort") }}
{{- fail (printf "a node port accepts every source, regardless of %s.loadBalancerSourceRanges: use the type LoadBalancer, or networkPolicy" $key) }}
{{- end }}
{{- end }}

{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $running := dig "spec" "replicas" 0 $installed | int }}
{{- if and $replicas $running (ne $replicas $running) }}
{{- if not .Values.followStatefulSet }}
{{- fail "cluster membership can't follow a change in the replica count: set followStatefulSet to true first" }}
{{- end }}
{{- if le (mul $replicas 2) $running }}
{{- fail (printf "%d of %d nodes have no quorum, so a failure while the others are being removed would stop the cluster: keep more than half of the replicas in each step" $replicas $running) }}
{{- end }}
{{- end }}

{{- range $variable, $_ := include "peat.derivedSettings" . | fromYaml }}
{{- if hasKey $.Values.settings $variable }}
{{- fail (printf "the chart derives %s from other values: remove it from settings" $variable) }}
{{- end }}
{{- end }}

{{- range $use, $tls := .Values.tls }}
{{- if ne (eq $tls.source "secret") (not (empty $tls.secretName)) }}
{{- fail (printf "tls.%s: source=secret and secretName must be used together: set both or neither" $use) }}
{{- end }}
{{- if ne (eq $tls.source "certManager") (not (empty $tls.issuerRef)) }}
{{- fail (printf "tls.%s: source=certManager and issuerRef must be used together: set both or neither" $use) }}
{{- end }}
{{- end }}
{{- $settings := .Values.settings }}
{{- $proxy := .Values.trustedProxy }}
{{- if ne (empty $proxy.namespace) (empty $proxy.podLabels) }}
{{- fail "trustedProxy: namespace and podLabels must be used together: set both or neither" }}
{{- end }}
{{- if and (eq .Values.tls.api.source "none") (not (or $proxy.namespace $settings.PEAT_TRUSTED_PROXIES $settings.PEAT_TRUSTED_PROXY_NAMES $settings.PEAT_ALLOW_PLAIN_HTTP)) }}
{{- fail "without a certificate the API would reject every client: set trustedProxy to the pods that terminate TLS for it" }}
{{- end }}
{{- if and .Values.fileSinks.size .Values.fileSinks.claimName }}
{{- fail "fileSinks: size and claimName can't be used together: set only one" }}
{{- end }}
{{- if and .Values.backups.url .Values.backups.claimName }}
{{- fail "backups: url and claimName can't be used together: set only one" }}
{{- end }}
{{- if and .Values.backups.url (not (or .Values.secretSettings.PEAT_KEK $settings.PEAT_VAULT_ADDR $settings.PEAT_KMS_KEY_ARN)) }}
{{- fail "a key that the chart generates is lost with the site, and the backups with it: keep a copy elsewhere and name its Secret in secretSettings.PEAT_KEK, or configure Vault or AWS KMS in settings" }}
{{- end }}
{{- if and .Values.maintenance.args $replicas }}
{{- fail "maintenance requires a stopped cluster: set replicas to 0 in the same command, or remove maintenance.args" }}
{{- end }}
{{- end }}

{{/*
Rejects a variable in envFrom that the chart sets itself, or that conflicts with one. Without cluster access, the chart's
variable takes precedence, and the gateway exits on a conflict.
*/}}
{{- define "peat.envFromGuard" -}}
{{- range $source := .Values.envFrom }}
{{- $reserved := list "PEAT_NODE_NAME" "PEAT_JOIN" "PEAT_INITIAL_PEERS" "PEAT_DISCOVER" "PEAT_EXPECT" "PEAT_BOOTSTRAP" }}
{{- $reserved = concat $reserved (include "peat.derivedSettings" $ | fromYaml | keys) }}
{{- $kind := hasKey $source "secretRef" | ternary "Secret" "ConfigMap" }}
{{- $name := ($source.secretRef | default $source.configMapRef).name }}
{{- range $key, $_ := (lookup "v1" $kind $.Release.Namespace $name).data }}
{{- $variable := print ($source.prefix | default "") $key }}
{{- if has (printf "%s_FILE" $variable) $reserved }}
{{- fail (printf "envFrom: the %s %s sets %s, which the chart mounts as a file: remove it there, and name your own value in secretSettings" $kind $name $variable) }}
{{- else if has $variable $reserved }}
{{- fail (printf "envFrom: the %s %s sets %s, which the chart derives from other values: remove it there" $kind $name $variable) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
