{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- $nodes := dict "matchLabels" (include "peat.nodeLabels" . | fromYaml) | toJson }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "peat.name" $ }}
  {{- include "peat.metadata" $ | nindent 2 }}
  {{- /* Argo CD, `helm template` and a parent chart don't show NOTES.txt. */}}
  {{- with include "peat.blockedClients" . | fromJsonArray }}
  annotations:
    peat-gateway/warning: {{ join "; " . | quote }}
  {{- end }}
spec:
  podSelector: {{ $nodes }}
  policyTypes: [Ingress{{ if $policy.egress }}, Egress{{ end }}]
  ingress:
    - ports: [{protocol: TCP, port: 7400}]
      from:
        - podSelector: {{ $nodes }}
    - ports: [{protocol: TCP, port: 8080}]
      from:
        - podSelector:
            matchLabels: {{- include "peat.releaseLabels" . | nindent 14 }}
        {{- if .Values.trustedProxy.namespace }}
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: {{ quote .Values.trustedProxy.namespace }}}
          podSelector:
            matchLabels: {{ toJson .Values.trustedProxy.podLabels }}
        {{- end }}
        {{- range $policy.apiFrom }}
        - {{ toJson . }}
        {{- end }}
    - ports:
        - {protocol: UDP, port: {{ .Values.mesh.port }}, endPort: {{ add .Values.mesh.port .Values.mesh.formations -1 }}}
        {{- with .Values.mesh.sharedPort }}
        - {protocol: UDP, port: {{ int . }}}
        {{- end }}
      {{- with $policy.meshFrom }}
      from: {{ toJson . }}
      {{- end }}
  {{- with $policy.egress }}
  egress:
    - ports: [{protocol: TCP, port: 7400}]
      to:
        - podSelector: {{ $nodes }}
    {{- include "peat.dnsEgress" $ | nindent 4 }}
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
