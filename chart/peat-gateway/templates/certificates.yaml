{{- $peers := include "peat.peersHost" . }}
{{- $pods := printf "*.%s" $peers }}
{{- $api := concat (list (include "peat.apiHost" .) (include "peat.name" .) $pods "localhost") .Values.tls.api.dnsNames }}
{{- range $use, $names := dict "peer" (list $peers $pods) "api" $api }}
{{- $tls := get $.Values.tls $use }}
{{- $secret := include "peat.tlsSecret" (list $ $use) }}
{{- if eq $tls.source "certManager" }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "peat.name" $ }}-{{ $use }}
  {{- include "peat.metadata" $ | nindent 2 }}
spec:
  secretName: {{ $secret }}
  issuerRef: {{ toJson $tls.issuerRef }}
  dnsNames: {{ toJson $names }}
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  usages: [digital signature, server auth{{ if eq $use "peer" }}, client auth{{ end }}]
{{- else if eq $tls.source "chart" }}
{{- /* The CA is generated once. The certificate is reissued whenever its DNS names change. */}}
{{- $found := lookup "v1" "Secret" $.Release.Namespace $secret }}
{{- $data := dig "data" dict $found }}
{{- if ne (dig "metadata" "annotations" "peat-gateway/names" "" $found) (join "," $names) }}
{{- if not (hasKey $data "ca.key") }}
{{- $new := genCAWithKey (printf "peat-gateway %s authority" $use) 3650 (genPrivateKey "ecdsa") }}
{{- $data = dict "ca.crt" (b64enc $new.Cert) "ca.key" (b64enc $new.Key) }}
{{- end }}
{{- $authority := buildCustomCert (get $data "ca.crt") (get $data "ca.key") }}
{{- $signed := genSignedCertWithKey $secret nil $names 3650 $authority (genPrivateKey "ecdsa") }}
{{- $data = merge (dict "tls.crt" (b64enc $signed.Cert) "tls.key" (b64enc $signed.Key)) $data }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "peat.name" $ }}-{{ $use }}-tls
  {{- include "peat.metadata" $ | nindent 2 }}
  annotations:
    peat-gateway/names: {{ join "," $names | quote }}
type: kubernetes.io/tls
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
