{{/* Fields shared by all pods in the chart. */}}
{{- define "peat.pod" -}}
enableServiceLinks: false
securityContext: {{ include "peat.podSecurityContext" . }}
imagePullSecrets: {{ include "peat.pullSecrets" . }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.dnsConfig }}
dnsConfig: {{ toJson . }}
{{- end }}
{{- with get (.Values.affinity | default dict) "nodeAffinity" }}
affinity: {nodeAffinity: {{ toJson . }}}
{{- end }}
{{- end }}

{{/* Fields shared by all containers in the chart. */}}
{{- define "peat.container" -}}
{{- with .Values.image -}}
{{- $tag := .tag | default $.Chart.AppVersion -}}
{{- /* In a published chart, the default tag pins the digest of the standard image. */ -}}
{{- if and .fips (or (not .tag) (hasPrefix (print $.Chart.AppVersion "@") .tag)) -}}
{{- $tag = .fipsTag | default (print $.Chart.AppVersion "-fips") -}}
{{- end -}}
{{- $version := .digest | empty | ternary (printf ":%s" $tag) (printf "@%s" .digest) -}}
image: {{ include "peat.image" (list $ (print .repository (regexMatch "[:@][^/]*$" .repository | ternary "" $version))) | quote }}
imagePullPolicy: {{ .pullPolicy }}
{{- end }}
resources: {{ include "peat.resources" .Values.resources }}
terminationMessagePolicy: FallbackToLogsOnError
{{- $restricted := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
securityContext: {{ mergeOverwrite $restricted (.Values.securityContext | default dict) | toJson }}
{{- end }}

{{/* image.pullSecrets and global.imagePullSecrets, as JSON. Charts write the latter as names, or as {name: …}. */}}
{{- define "peat.pullSecrets" -}}
{{- $secrets := .Values.image.pullSecrets | default list }}
{{- $shared := get (.Values.global | default dict) "imagePullSecrets" }}
{{- range kindIs "slice" $shared | ternary $shared (list $shared) }}
{{- $name := . }}
{{- if kindIs "map" . }}{{ $name = .name }}{{ end }}
{{- if and $name (kindIs "string" $name) }}{{ $secrets = append $secrets (dict "name" $name) }}{{ end }}
{{- end }}
{{- uniq $secrets | toJson }}
{{- end }}

{{/* Checks image.fips and applies global.imageRegistry. Arguments: the root context and an image reference. */}}
{{- define "peat.image" -}}
{{- $tag := last . | splitList "@" | first | regexFind ":[^/]*$" }}
{{- if and (first .).Values.image.fips (not (contains "fips" $tag)) }}
{{- fail (printf "image.fips is set, but the image %s has no `fips` in its tag: remove the tag or digest from image and secretsJob.image, or set image.tag to a FIPS image's TAG or TAG@DIGEST" (last .)) }}
{{- end }}
{{- with get ((first .).Values.global | default dict) "imageRegistry" }}
{{- /* As in Docker, the first component is a registry if it is localhost or has a dot or a port. */}}
{{- trimSuffix "/" . }}/{{ regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" (last $) "" }}
{{- else }}
{{- last . }}
{{- end }}
{{- end }}

{{/* The probes of the gateway's container. */}}
{{- define "peat.probes" -}}
{{- $startup := dict "periodSeconds" 2 "timeoutSeconds" 3 "failureThreshold" 300 }}
{{- $liveness := dict "periodSeconds" 10 "timeoutSeconds" 5 "failureThreshold" 6 }}
{{- /* An election completes before three probes fail, so it doesn't remove any pod from the Service. */}}
{{- $readiness := dict "periodSeconds" 2 "timeoutSeconds" 3 "failureThreshold" 3 }}
{{- range $name, $probe := dict "startupProbe" $startup "livenessProbe" $liveness "readinessProbe" $readiness }}
{{- $probe = mergeOverwrite $probe (get $.Values $name | default dict) }}
{{- $isReadiness := eq $name "readinessProbe" }}
{{- $_ := set $probe "httpGet" (dict "path" (ternary "/readyz" "/livez" $isReadiness) "port" "api" "scheme" (include "peat.scheme" $ | upper)) }}
{{- if $isReadiness }}
{{- /* A paused rollout gets 4 s to resume before the pod is ready, or Helm and kubectl would report it as complete. */}}
{{- $_ := set $probe "successThreshold" (divf 4 $probe.periodSeconds | ceil | add1) }}
{{- end }}
{{ $name }}: {{ toJson $probe }}
{{- end }}
{{- end }}

{{/*
Settings derived from other values, as YAML. With followStatefulSet, none of them depends on the replica count, so
scaling doesn't restart any pods.
*/}}
{{- define "peat.derivedSettings" -}}
{{- $peers := include "peat.peersHost" . -}}
PEAT_GATEWAY_BIND: "{{ .Values.bindAddress }}:8080"
PEAT_GATEWAY_DATA_DIR: /var/lib/peat-gateway/data
PEAT_HTTP_ADVERTISE: {{ include "peat.scheme" . }}://$(PEAT_NODE_NAME).{{ $peers }}:8080
PEAT_PEER_BIND: "{{ .Values.bindAddress }}:7400"
PEAT_PEER_ADDRESS: $(PEAT_NODE_NAME).{{ $peers }}:7400
PEAT_PEER_CA: /etc/peat-gateway/peer/ca.crt
PEAT_PEER_CERT: /etc/peat-gateway/peer/tls.crt
PEAT_PEER_KEY: /etc/peat-gateway/peer/tls.key
PEAT_MESH_BIND: "{{ .Values.bindAddress }}:{{ .Values.mesh.port }}"
{{- if or .Values.followStatefulSet .Values.networkPolicy.enabled .Values.uds.enabled }}
PEAT_MESH_SERVICE_PORTS: "{{ int .Values.mesh.formations }}"
{{- end }}
{{- if .Values.followStatefulSet }}
PEAT_DISCOVER: {{ $peers }}:7400
PEAT_STATEFUL_SET: {{ include "peat.name" . }}
PEAT_KUBERNETES_URL: https://kubernetes.default.svc
{{- else }}
PEAT_INITIAL_PEERS: "{{ range until (int .Values.replicas) }}{{ if . }},{{ end }}{{ include "peat.name" $ }}-{{ . }}.{{ $peers }}:7400{{ end }}"
{{- end }}
{{- if ne .Values.tls.api.source "none" }}
PEAT_TLS_CERT: /etc/peat-gateway/api/tls.crt
PEAT_TLS_KEY: /etc/peat-gateway/api/tls.key
{{- end }}
{{- with .Values.mesh.advertise }}
PEAT_MESH_ADVERTISE: {{ join "," . | quote }}
{{- end }}
{{- with .Values.mesh.sharedPort }}
PEAT_MESH_SHARED_PORT: "{{ int . }}"
{{- end }}
{{- with .Values.mesh.sharedAdvertise }}
PEAT_MESH_SHARED_ADVERTISE: {{ join "," . | quote }}
{{- end }}
{{- with .Values.trustedProxy.namespace }}
PEAT_TRUSTED_PROXY_NAMES: {{ include "peat.proxyService" $ }}.{{ . }}.svc
{{- end }}
{{- if dig "nats" "url" "" .Values.ingress }}
{{- range $key, $variable := dict "url" "NATS_URL" "role" "ROLE" "streamName" "STREAM_NAME" "streamReplicas" "STREAM_REPLICAS" "consumerPrefix" "CONSUMER_PREFIX" "maxDeliver" "MAX_DELIVER" "ackWaitSecs" "ACK_WAIT_SECS" }}
{{- with get $.Values.ingress.nats $key }}
PEAT_INGRESS_{{ $variable }}: {{ include "peat.settingText" . | replace "$" "$$" | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- if or .Values.fileSinks.claimName .Values.fileSinks.size }}
PEAT_FILE_SINK_DIR: /sinks
{{- end }}
{{- if .Values.backups.claimName }}
PEAT_BACKUP_DIR: /backups
{{- else if .Values.backups.url }}
PEAT_BACKUP_DIR: {{ quote .Values.backups.url }}
{{- end }}
{{- range $variable, $_ := include "peat.secretSettings" . | fromYaml }}
{{ $variable }}{{ if not (hasSuffix "_CA" $variable) }}_FILE{{ end }}: /etc/peat-gateway/secrets/{{ $variable }}
{{- end }}
{{- end }}

{{/* Formats a setting's value as a string. Helm parses numbers as floats and would print 86400000 as 8.64e+07. */}}
{{- define "peat.settingText" -}}
{{ if kindIs "slice" . }}{{ join "," . }}{{ else if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* The bucket's credentials, as entries of a container's `env`. */}}
{{- define "peat.backupEnv" -}}
{{- with $secret := .Values.backups.credentialsSecret }}
{{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
- {name: {{ . }}, valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: {{ . }}}}}
{{- end }}
{{- end }}
{{- end }}
