{{- define "peat.maintenanceSpec" }}
{{- /* A backup in a bucket is encrypted, so the Job needs the nodes' keys and their access to the bucket. */}}
{{- $bucket := .Values.backups.url }}
{{- $keySettings := "^PEAT_(KEK|KEY_|KMS_|VAULT_)" }}
{{- $keys := dict }}
{{- range $variable, $from := .Values.secretSettings }}
{{- if and $bucket (regexMatch $keySettings $variable) }}{{ $_ := set $keys $variable $from }}{{ end }}
{{- end }}
serviceAccountName: {{ include "peat.serviceAccount" . }}
automountServiceAccountToken: {{ and (not (empty $bucket)) (hasKey .Values.settings "PEAT_VAULT_ROLE") }}
containers:
  - name: maintenance
    args: {{ toJson .Values.maintenance.args }}
    workingDir: /var/lib/peat-gateway
    {{- if $bucket }}
    env:
      - {name: PEAT_BACKUP_DIR, value: {{ quote $bucket }}}
      - {name: TMPDIR, value: /var/lib/peat-gateway}
      {{- range $variable, $value := include "peat.derivedSettings" . | fromYaml }}
      {{- if hasKey $keys (trimSuffix "_FILE" $variable) }}
      - {name: {{ $variable }}, value: {{ quote $value }}}
      {{- end }}
      {{- end }}
      {{- range $variable, $value := .Values.settings }}
      {{- if regexMatch $keySettings $variable }}
      - {name: {{ $variable }}, value: {{ include "peat.settingText" $value | replace "$" "$$" | quote }}}
      {{- end }}
      {{- end }}
      {{- include "peat.backupEnv" . | indent 6 }}
      {{- include "peat.trustEnv" (list . .Values.extraEnv) | indent 6 }}
      {{- range .Values.extraEnv }}
      - {{ toJson . }}
      {{- end }}
    {{- with .Values.envFrom }}
    envFrom: {{ toJson . }}
    {{- end }}
    {{- end }}
    volumeMounts:
      - {name: data, mountPath: /var/lib/peat-gateway}
      {{- if .Values.backups.claimName }}
      - {name: backups, mountPath: /backups, readOnly: true}
      {{- end }}
      {{- if $keys }}
      - {name: secrets, mountPath: /etc/peat-gateway, readOnly: true}
      {{- end }}
      {{- if $bucket }}
      {{- include "peat.trustMount" . | indent 6 }}
      {{- end }}
volumes:
  - name: data
    persistentVolumeClaim: {claimName: data-{{ include "peat.name" . }}-{{ .Values.maintenance.ordinal }}}
  {{- with .Values.backups.claimName }}
  - name: backups
    persistentVolumeClaim: {claimName: {{ quote . }}}
  {{- end }}
  {{- if $keys }}
  - name: secrets
    projected:
      defaultMode: 0440
      sources:
        {{- range $variable, $from := $keys }}
        - secret:
            name: {{ quote $from.name }}
            items: [{key: {{ quote $from.key }}, path: secrets/{{ $variable }}}]
        {{- end }}
  {{- end }}
  {{- if $bucket }}
  {{- include "peat.trustVolume" . | indent 2 }}
  {{- end }}
{{- end }}

{{- if .Values.maintenance.args }}
# Jobs are immutable, so each release revision gets its own. The hash serves tools whose revision is always 1.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "peat.name" $ }}-maintenance-{{ gt .Release.Revision 1 | ternary .Release.Revision (list .Chart.Version .Values | toJson | sha256sum | trunc 5) }}
  {{- include "peat.metadata" $ | nindent 2 }}
    app.kubernetes.io/component: maintenance
spec:
  backoffLimit: 0
  {{- /* The Job opens a node's store, and takes the place of the stopped pods in a quota. */}}
  {{- $resources := include "peat.resources" .Values.resources }}
  {{- $spec := include "peat.maintenanceSpec" . }}
  template: {{- include "peat.jobPod" (dict "root" . "component" "maintenance" "spec" $spec "resources" $resources) | nindent 4 }}
{{- end }}
