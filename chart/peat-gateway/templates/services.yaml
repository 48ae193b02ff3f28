apiVersion: v1
kind: Service
metadata:
  name: {{ include "peat.name" $ }}
  {{- include "peat.metadata" $ | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- include "peat.loadBalancer" .Values.service | indent 2 }}
  {{- $isExternal := ne .Values.service.type "ClusterIP" }}
  {{- with and $isExternal .Values.service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- /* Pods that listen on IPv4 only would reject connections to a second, IPv6 address. */}}
  {{- include "peat.ipFamilies" (eq .Values.bindAddress "[::]" | ternary .Values.service (omit .Values.service "ipFamilyPolicy")) | indent 2 }}
  selector: {{- include "peat.nodeLabels" . | nindent 4 }}
  ports:
    - name: {{ include "peat.scheme" . }}
      appProtocol: {{ include "peat.scheme" . }}
      port: {{ .Values.service.port }}
      targetPort: api
      {{- with and $isExternal .Values.service.nodePort }}
      nodePort: {{ int . }}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "peat.name" $ }}-peers
  {{- include "peat.metadata" $ | nindent 2 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # Peers need only one IP family. With two, Prometheus could scrape each pod twice.
  {{- with .Values.service.ipFamilies }}
  ipFamilies: [{{ first . }}]
  {{- end }}
  # Pods must discover each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {{- include "peat.nodeLabels" . | nindent 4 }}
  ports:
    - {name: peer, port: 7400, appProtocol: tcp}
    - {name: api, port: 8080, appProtocol: {{ include "peat.scheme" . }}}
{{- if .Values.followStatefulSet }}
{{- $service := .Values.mesh.service }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "peat.name" $ }}-mesh
  {{- include "peat.metadata" $ | nindent 2 }}
  annotations: {{ toJson $service.annotations }}
spec:
  type: {{ $service.type }}
  {{- include "peat.loadBalancer" $service | indent 2 }}
  {{- include "peat.ipFamilies" $service | indent 2 }}
  {{- if ne $service.type "ClusterIP" }}
  externalTrafficPolicy: {{ $service.externalTrafficPolicy }}
  {{- end }}
  # Select by label only: a draining leader keeps observing meshes until it transfers leadership.
  publishNotReadyAddresses: true
  selector: {{- include "peat.nodeLabels" . | nindent 4 }}
    peat-gateway/leader: "true"
  ports:
    {{- range until (int .Values.mesh.formations) }}
    - name: mesh-{{ . }}
      protocol: UDP
      port: {{ add $.Values.mesh.port . }}
      {{- if eq $service.type "NodePort" }}
      nodePort: {{ add $service.nodePort . }}
      {{- end }}
    {{- end }}
    {{- with .Values.mesh.sharedPort }}
    - name: mesh-shared
      protocol: UDP
      port: {{ int . }}
      {{- if eq $service.type "NodePort" }}
      nodePort: {{ int $service.sharedNodePort }}
      {{- end }}
    {{- end }}
{{- end }}
{{- if .Values.trustedProxy.namespace }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "peat.proxyService" . }}
  namespace: {{ quote .Values.trustedProxy.namespace }}
  {{- $labels := merge (include "peat.releaseLabels" . | fromYaml) (include "peat.commonLabels" . | fromJson) }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  clusterIP: None
  # A proxy may connect from either of its addresses.
  ipFamilyPolicy: PreferDualStack
  # A proxy must be trusted before its first request and until after its last, regardless of readiness.
  publishNotReadyAddresses: true
  selector: {{ toJson .Values.trustedProxy.podLabels }}
{{- end }}
