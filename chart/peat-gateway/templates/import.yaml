{{- define "peat.importSpec" }}
{{- $import := .Values.import }}
{{- $source := $import.claimName | empty | ternary (list "--postgres") (list "--redb" "/old") }}
# The gateway's account, for AWS KMS.
serviceAccountName: {{ include "peat.serviceAccount" . }}
containers:
  - name: import
    args: {{ concat (list "import") $source (list "--allow-obsolete" "--retries" "10") $import.args | toJson }}
    env:
      {{- include "peat.clientEnv" . | nindent 6 }}
      {{- range $variable, $secret := dict "PEAT_STORAGE_POSTGRES_URL" $import.postgresSecret "PEAT_KEK" $import.kekSecret }}
      {{- if $secret }}
      - name: {{ $variable }}
        valueFrom: {secretKeyRef: {{ toJson $secret }}}
      {{- end }}
      {{- end }}
      {{- include "peat.trustEnv" (list . $import.env) | indent 6 }}
      {{- range $import.env }}
      - {{ toJson . }}
      {{- end }}
    volumeMounts:
      - {name: secrets, mountPath: /etc/peat-gateway, readOnly: true}
      {{- include "peat.trustMount" . | indent 6 }}
      {{- if $import.claimName }}
      - {name: old, mountPath: /old, readOnly: true}
      {{- end }}
volumes:
  {{- include "peat.clientVolume" . | nindent 2 }}
  {{- include "peat.trustVolume" . | indent 2 }}
  {{- with $import.claimName }}
  - name: old
    persistentVolumeClaim: {claimName: {{ quote . }}, readOnly: true}
  {{- end }}
{{- end }}

{{- $import := .Values.import | default dict }}
{{- if or $import.claimName $import.postgresSecret }}
{{- if and $import.claimName $import.postgresSecret }}
{{- fail "import: claimName and postgresSecret name two different stores: set only one" }}
{{- end }}
{{- if not .Values.replicas }}
{{- fail "the import writes through the API: set replicas to 1 or more" }}
{{- end }}
# Jobs are immutable, so each release revision gets its own. The hash serves tools whose revision is always 1.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "peat.name" . }}-import-{{ list .Release.Revision .Chart.Version .Values | toJson | sha256sum | trunc 8 }}
  {{- include "peat.metadata" . | nindent 2 }}
    app.kubernetes.io/component: import
spec:
  # The cluster may still be starting, and the import can be repeated.
  backoffLimit: 4
  {{- /* The Job holds the whole old store in memory. */}}
  {{- $resources := include "peat.resources" ($import.resources | default .Values.resources) }}
  {{- $spec := include "peat.importSpec" . }}
  template: {{- include "peat.jobPod" (dict "root" . "component" "import" "spec" $spec "resources" $resources) | nindent 4 }}
{{- end }}
