{{- $name := include "peat.name" . -}}
{{- if include "peat.createsServiceAccount" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "peat.serviceAccount" . }}
  {{- include "peat.metadata" $ | nindent 2 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
{{- end }}
{{- if .Values.followStatefulSet }}
---
# The leader records the cluster ID here, which stops pods with empty volumes from bootstrapping a second cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "peat.name" $ }}-cluster
  {{- include "peat.metadata" $ | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "peat.name" $ }}
  {{- include "peat.metadata" $ | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ $name }}]
    verbs: [get]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ $name }}-cluster]
    verbs: [get, patch]
  # Needed to set the leader label. Lists every possible pod so that `kubectl scale` works without changing the Role.
  - apiGroups: [""]
    resources: [pods]
    {{- $pods := list }}
    {{- range until 9 }}
    {{- $pods = append $pods (printf "%s-%d" $name .) }}
    {{- end }}
    resourceNames: {{ toJson $pods }}
    verbs: [get, patch]
  {{- if include "peat.guardsRollouts" . }}
  {{- include "peat.rolloutRules" (list . $pods) | nindent 2 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "peat.name" $ }}
  {{- include "peat.metadata" $ | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "peat.serviceAccount" . }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
