{{- include "peat.guards" . }}
{{- $name := include "peat.name" . }}
{{- $shared := dict "sinks" .Values.fileSinks.claimName "backups" .Values.backups.claimName }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "peat.metadata" . | nindent 2 }}
  annotations:
    # Argo CD doesn't compare hooks, so without this a change to the Job would start no sync.
    peat-gateway/secrets-job: {{ list (include "peat.certificateNames" .) .Values.secretsJob | toJson | sha256sum | trunc 16 | quote }}
    {{- if include "peat.guardsRollouts" . }}
    peat-gateway/guard-rollouts: "true"
    {{- end }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-peers
  # No pod becomes ready until a quorum is running, so pods can't wait for their predecessors.
  podManagementPolicy: Parallel
  # A pod that fails soon after it becomes ready must stop the rollout too. updateStrategy is left out, so that the
  # gateway can change the partition without conflicting with Helm or Argo CD.
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "peat.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "peat.podLabels" (list . (include "peat.nodeLabels" . | fromYaml)) | fromJson | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- omit (include "peat.pod" . | fromYaml) "affinity" | toYaml | nindent 6 }}
      serviceAccountName: {{ include "peat.serviceAccount" . }}
      automountServiceAccountToken: {{ or .Values.followStatefulSet (hasKey .Values.settings "PEAT_VAULT_ROLE") }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      # The drain lead time, plus one minute to drain and, after a scale-down, to leave the cluster. With the
      # guard, a pod that the quorum depends on can wait two more minutes.
      terminationGracePeriodSeconds: {{ add (empty (include "peat.guardsRollouts" .) | ternary 60 180) (div (int .Values.settings.PEAT_DRAIN_LEAD_MS) 1000) }}
      {{- include "peat.placement" . | nindent 6 }}
      {{- with .Values.extraInitContainers }}
      initContainers: {{ toJson . }}
      {{- end }}
      containers:
        - name: gateway
          {{- include "peat.container" . | nindent 10 }}
          env:
            - name: PEAT_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- range $variable, $value := include "peat.derivedSettings" . | fromYaml }}
            - {name: {{ $variable }}, value: {{ quote $value }}}
            {{- end }}
            {{- range $variable, $value := .Values.settings }}
            - {name: {{ $variable }}, value: {{ include "peat.settingText" $value | replace "$" "$$" | quote }}}
            {{- end }}
            {{- include "peat.backupEnv" . | indent 12 }}
            {{- include "peat.trustEnv" (list . .Values.extraEnv) | indent 12 }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- with .Values.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          ports:
            - {name: api, containerPort: 8080}
            - {name: peer, containerPort: 7400}
          {{- include "peat.probes" . | trim | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/peat-gateway}
            - {name: secrets, mountPath: /etc/peat-gateway, readOnly: true}
            {{- range $volume, $claim := $shared }}
            {{- if or $claim (and (eq $volume "sinks") $.Values.fileSinks.size) }}
            - {name: {{ $volume }}, mountPath: /{{ $volume }}}
            {{- end }}
            {{- end }}
            {{- include "peat.trustMount" . | indent 12 }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- range .Values.extraContainers }}
        - {{ toJson . }}
        {{- end }}
      volumes:
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              {{- range $variable, $from := include "peat.secretSettings" . | fromYaml }}
              - secret:
                  name: {{ quote $from.name }}
                  items: [{key: {{ quote $from.key }}, path: secrets/{{ $variable }}}]
              {{- end }}
              {{- range $use, $tls := .Values.tls }}
              {{- if ne $tls.source "none" }}
              - secret:
                  name: {{ include "peat.tlsSecret" (list $ $use) }}
                  items:
                    - {key: tls.crt, path: {{ $use }}/tls.crt}
                    - {key: tls.key, path: {{ $use }}/tls.key}
                    {{- if eq $use "peer" }}
                    - {key: ca.crt, path: peer/ca.crt}
                    {{- end }}
              {{- end }}
              {{- end }}
        {{- range $volume, $claim := $shared }}
        {{- if $claim }}
        - name: {{ $volume }}
          persistentVolumeClaim: {claimName: {{ quote $claim }}}
        {{- end }}
        {{- end }}
        {{- include "peat.trustVolume" . | indent 8 }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  {{- with .Values.persistentVolumeClaimRetentionPolicy }}
  persistentVolumeClaimRetentionPolicy: {{ toJson . }}
  {{- end }}
  volumeClaimTemplates: {{- include "peat.claimTemplates" . | trim | nindent 4 }}
