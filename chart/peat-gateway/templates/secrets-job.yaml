{{- if include "peat.secretsJobArgs" . | fromJsonArray }}
{{- $name := include "peat.name" . }}
{{- $account := (.Values.secretsJob | default dict).serviceAccountName }}
{{- $pod := include "peat.secretsPod" . }}
{{- if not $account }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-secrets
  {{- include "peat.secretsHook" (list . -10) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-secrets
  {{- include "peat.secretsHook" (list . -10) | nindent 2 }}
rules:
  # Kubernetes can't limit this verb to names.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ $name }}-kek, {{ $name }}-admin-token, {{ $name }}-cluster-token, {{ $name }}-peer-tls, {{ $name }}-api-tls]
    verbs: [get, patch]
  # The remaining objects show whether the volumes hold data that depends on a missing Secret.
  {{- range $resource, $prefix := dict "persistentvolumeclaims" "data-" "pods" "" }}
  - apiGroups: [""]
    resources: [{{ $resource }}]
    resourceNames:
      {{- range until 9 }}
      - {{ $prefix }}{{ $name }}-{{ . }}
      {{- end }}
    verbs: [get]
  {{- end }}
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ $name }}-cluster]
    verbs: [get]
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ quote $name }}]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-secrets
  {{- include "peat.secretsHook" (list . -9) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-secrets}
subjects:
  - {kind: ServiceAccount, name: {{ $account | default (printf "%s-secrets" $name) | quote }}, namespace: {{ quote .Release.Namespace }}}
{{- $policy := .Values.networkPolicy }}
{{- $egress := $policy.enabled | ternary $policy.egress list }}
{{- if or $policy.enabled .Values.uds.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-secrets
  {{- include "peat.secretsHook" (list . -10) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "peat.componentLabels" (list . "secrets") | nindent 6 }}
  policyTypes: [Ingress{{ if or $egress .Values.uds.enabled }}, Egress{{ end }}]
  {{- if or $egress .Values.uds.enabled }}
  egress:
    {{- include "peat.dnsEgress" . | nindent 4 }}
    {{- if .Values.uds.enabled }}
    # The Job runs before the Package is updated, and the installed Package may not allow it to reach the API.
    - ports: [{protocol: TCP, port: 443}, {protocol: TCP, port: 6443}]
    {{- end }}
    {{- range $egress }}
    - {{ toJson . }}
    {{- end }}
  {{- end }}
{{- end }}
---
# Jobs are immutable, and `kubectl apply` doesn't delete hooks, so each pod template gets its own.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-secrets-{{ sha256sum $pod | trunc 8 }}
  {{- include "peat.secretsHook" (list . -5) | nindent 2 }}
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 1
  # Argo CD would otherwise wait indefinitely for an image that can't be pulled.
  activeDeadlineSeconds: 600
  # Lets a later `kubectl apply` run the Job again.
  ttlSecondsAfterFinished: 600
  template: {{- $pod | nindent 4 }}
{{- end }}
