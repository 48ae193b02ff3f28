{{- /* One test step. Arguments: the root context, the container name and the command line. */}}
{{- define "peat.testStep" }}
{{- $root := first . -}}
- name: {{ index . 1 }}
  args: {{ splitList " " (last .) | toJson }}
  env:
    - name: RUN
      valueFrom: {fieldRef: {fieldPath: metadata.uid}}
    {{- include "peat.clientEnv" $root | nindent 4 }}
  volumeMounts:
    - {name: secrets, mountPath: /etc/peat-gateway, readOnly: true}
{{- end }}

{{- define "peat.testSpec" }}
# A network policy may not take effect for a new pod until after its first attempt.
restartPolicy: OnFailure
activeDeadlineSeconds: 180
serviceAccountName: {{ include "peat.serviceAccount" . }}
# Init containers run sequentially, so the test doesn't need a shell in the image.
initContainers:
  {{- include "peat.testStep" (list . "write" "org create test-$(RUN) --display-name helm-test") | nindent 2 }}
  {{- include "peat.testStep" (list . "read" "org get test-$(RUN)") | nindent 2 }}
containers:
  {{- include "peat.testStep" (list . "delete" "org delete test-$(RUN)") | nindent 2 }}
volumes:
  {{- include "peat.clientVolume" . | nindent 2 }}
{{- end }}

{{- /* Only a cluster reports kinds. `kubectl apply` would run this pod immediately, and fail to apply it a second time. */}}
{{- if .Capabilities.APIVersions.Has "v1/Pod" }}
{{- $pod := include "peat.jobPod" (dict "root" . "component" "test" "spec" (include "peat.testSpec" .)) | fromYaml }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "peat.name" $ }}-test
  {{- include "peat.metadataWith" (list $ $pod.metadata.labels) | nindent 2 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    {{- with $pod.metadata.annotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec: {{- toYaml $pod.spec | nindent 2 }}
{{- end }}
