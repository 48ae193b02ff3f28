{{- /* One test step. Arguments: the root context, the container name and the command line. */}}
{{- define "peat.testStep" }}
{{- $root := first . -}}
- name: {{ index . 1 }}
  {{- include "peat.container" $root | nindent 2 }}
  args: {{ splitList " " (last .) | toJson }}
  env:
    - name: RUN
      valueFrom: {fieldRef: {fieldPath: metadata.uid}}
    - {name: PEAT_ADMIN_TOKEN_FILE, value: /etc/peat-gateway/token}
    {{- if include "peat.servesPods" $root }}
    - {name: PEAT_URL, value: "{{ include "peat.scheme" $root }}://{{ include "peat.apiHost" $root }}:{{ $root.Values.service.port }}"}
    {{- else }}
    - {name: PEAT_URL, value: {{ required "the API is only reachable through the proxy: set settings.PEAT_PUBLIC_URL" $root.Values.settings.PEAT_PUBLIC_URL | quote }}}
    {{- end }}
    {{- if ne $root.Values.tls.api.source "none" }}
    - {name: PEAT_CA, value: /etc/peat-gateway/tls.crt}
    {{- end }}
  volumeMounts:
    - {name: secrets, mountPath: /etc/peat-gateway, readOnly: true}
{{- end }}
{{- define "peat.servesPods" }}{{ if or (ne .Values.tls.api.source "none") .Values.settings.PEAT_ALLOW_PLAIN_HTTP }}yes{{ end }}{{ end }}
{{- $token := (include "peat.secretSettings" . | fromYaml).PEAT_ADMIN_TOKEN }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "peat.name" $ }}-test
  {{- include "peat.metadata" $ | nindent 2 }}
    app.kubernetes.io/component: test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- include "peat.pod" . | nindent 2 }}
  # A network policy may not take effect for a new pod until after its first attempt.
  restartPolicy: OnFailure
  activeDeadlineSeconds: 180
  automountServiceAccountToken: false
  # Init containers run sequentially, so the test doesn't need a shell in the image.
  initContainers:
    {{- include "peat.testStep" (list . "write" "org create test-$(RUN) --display-name helm-test") | nindent 4 }}
    {{- include "peat.testStep" (list . "read" "org get test-$(RUN)") | nindent 4 }}
  containers:
    {{- include "peat.testStep" (list . "delete" "org delete test-$(RUN)") | nindent 4 }}
  volumes:
    - name: secrets
      projected:
        defaultMode: 0440
        sources:
          - secret:
              name: {{ quote $token.name }}
              items: [{key: {{ quote $token.key }}, path: token}]
          {{- if ne .Values.tls.api.source "none" }}
          - secret:
              name: {{ include "peat.tlsSecret" (list . "api") }}
              items: [{key: tls.crt, path: tls.crt}]
          {{- end }}
