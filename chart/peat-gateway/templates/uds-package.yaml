{{- if .Values.uds.enabled }}
{{- $name := include "peat.name" . }}
{{- $nodes := include "peat.nodeLabels" . | fromYaml | toJson }}
{{- $host := include "peat.publicHost" . }}
{{- $url := trimSuffix "/" .Values.settings.PEAT_PUBLIC_URL }}
{{- $expose := .Values.uds.udpExpose | default dict }}
{{- $ports := list }}
{{- range until (int .Values.mesh.formations) }}{{ $ports = append $ports (add $.Values.mesh.port .) }}{{ end }}
{{- with .Values.mesh.sharedPort }}{{ $ports = append $ports (int64 .) | uniq }}{{ end }}

{{- /* A NodePort Service that exists has been admitted, so the cluster has an exemption for it. */}}
{{- range $value, $service := dict "service" (list $name .Values.service) "mesh.service" (list (print $name "-mesh") .Values.mesh.service) }}
{{- if and (eq (last $service).type "NodePort") (not $.Values.uds.nodePortExemption) }}
{{- if ne (lookup "v1" "Service" $.Release.Namespace (first $service) | dig "spec" "type" "") "NodePort" }}
{{- fail (printf "UDS Core denies NodePort Services: set %s.type to LoadBalancer or ClusterIP (devices can use uds.udpExpose), or set uds.nodePortExemption if the cluster has an Exemption" $value) }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $expose.enabled (not .Values.followStatefulSet) }}
{{- fail "uds.udpExpose routes to the mesh Service, which needs followStatefulSet: set it to true" }}
{{- end }}
{{- if and $expose.enabled (gt (len $ports) 64) }}
{{- fail "uds.udpExpose needs a listener for each mesh port, and a Gateway has at most 64: lower mesh.formations, and use mesh.sharedPort" }}
{{- end }}
apiVersion: uds.dev/v1alpha1
kind: Package
metadata:
  name: {{ $name }}
  {{- include "peat.metadata" $ | nindent 2 }}
spec:
  # Some client libraries read the trust store only once, so the operator restarts the pods when it changes.
  caBundle:
    configMap:
      name: uds-trust-bundle
      labels: {uds.dev/pod-reload: "true"}
  {{- with .Values.secretSettings.PEAT_OIDC_CLIENT_SECRET }}
  {{- $client := required "the SSO client needs settings.PEAT_OIDC_CLIENT_ID" $.Values.settings.PEAT_OIDC_CLIENT_ID }}
  {{- $audiences := include "peat.settingText" ($.Values.settings.PEAT_OIDC_AUDIENCES | default $client) }}
  sso:
    - name: Peat Gateway
      clientId: {{ quote $client }}
      redirectUris: ["{{ $url }}/session/callback/sso"]
      # UDS Core rejects backchannel.logout.url, so an administrator sets it in Keycloak (docs/operations/uds.md).
      attributes:
        backchannel.logout.session.required: "true"
        oauth2.device.authorization.grant.enabled: "true"
        pkce.code.challenge.method: S256
        post.logout.redirect.uris: "{{ $url }}/_/login"
      protocolMappers:
        - name: audience
          protocol: openid-connect
          protocolMapper: oidc-audience-mapper
          config:
            included.custom.audience: {{ splitList "," $audiences | first | trim | quote }}
            access.token.claim: "true"
            id.token.claim: "false"
        # The realm has no `basic` scope, without which Keycloak omits `sub` from access tokens.
        - name: subject
          protocol: openid-connect
          protocolMapper: oidc-usermodel-property-mapper
          config:
            user.attribute: id
            claim.name: sub
            jsonType.label: String
            access.token.claim: "true"
            id.token.claim: "false"
      secretConfig:
        name: {{ quote .name }}
        labels: {uds.dev/pod-reload: "true"}
        template:
          {{ .key }}: clientField(secret)
  {{- end }}
  monitor:
    - description: metrics
      selector: {{- include "peat.releaseLabels" . | nindent 8 }}
        app.kubernetes.io/component: peers
      podSelector: {{ $nodes }}
      portName: api
      targetPort: 8080
      {{- with .Values.monitoring.tokenSecret }}
      authorization:
        credentials: {{ toJson . }}
      {{- end }}
  network:
    serviceMesh: {mode: ambient}
    expose:
      - gateway: tenant
        host: {{ splitList "." $host | first | quote }}
        service: {{ $name }}
        selector: {{ $nodes }}
        port: {{ .Values.service.port }}
        targetPort: 8080
      {{- range $expose.enabled | default false | ternary $ports list }}
      {{- /* The operator drops trailing digits from names, so routes named by their ports would collide. */}}
      - description: {{ . }} mesh
        protocol: UDP
        {{- with $expose.gateway }}
        gateway: {{ quote . }}
        {{- end }}
        service: {{ $name }}-mesh
        selector: {{ $nodes }}
        port: {{ . }}
      {{- end }}
    allow:
      - {direction: Ingress, remoteGenerated: IntraNamespace}
      - {direction: Egress, remoteGenerated: IntraNamespace}
      - description: Kubernetes API
        direction: Egress
        selector: {{ $nodes }}
        remoteGenerated: KubeAPI
      - description: Kubernetes API for the secrets Job
        direction: Egress
        selector: {{- include "peat.releaseLabels" . | nindent 10 }}
          app.kubernetes.io/component: secrets
        remoteGenerated: KubeAPI
      - description: Kubernetes API for the repair Job
        direction: Egress
        selector: {{- include "peat.componentLabels" (list . "repair") | nindent 10 }}
        remoteGenerated: KubeAPI
      - description: SSO through the tenant gateway
        direction: Egress
        selector: {{ $nodes }}
        remoteNamespace: istio-tenant-gateway
        remoteSelector: {app: tenant-ingressgateway}
        port: 443
      - description: devices
        direction: Ingress
        selector: {{ $nodes }}
        remoteGenerated: Anywhere
        remoteProtocol: UDP
        ports: {{ toJson $ports }}
      - description: mesh peers
        direction: Egress
        selector: {{ $nodes }}
        remoteGenerated: Anywhere
        remoteProtocol: UDP
        ports: {{ toJson $ports }}
      {{- range .Values.uds.allow }}
      - {{ toJson . }}
      {{- end }}
{{- if dig "udpEgressToAnyPort" true .Values.uds }}
---
# Devices listen on any port. A Package can't express that: a rule without ports would also allow all TCP traffic.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-udp-egress
  {{- include "peat.metadata" $ | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{ $nodes }}
  policyTypes: [Egress]
  egress:
    - ports: [{protocol: UDP}]
{{- end }}
{{- end }}
