{{- range $use, $names := include "peat.certificateNames" . | fromYaml }}
{{- $tls := get $.Values.tls $use }}
{{- $secret := include "peat.tlsSecret" (list $ $use) }}
{{- $hosts := include "peat.splitHosts" $names | fromJson }}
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
  dnsNames: {{ toJson $hosts.dnsNames }}
  {{- with $hosts.ipAddresses }}
  ipAddresses: {{ toJson . }}
  {{- end }}
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  usages: [digital signature, server auth{{ if eq $use "peer" }}, client auth{{ end }}]
{{- else if eq $tls.source "chart" }}
{{- /* Only a Secret that Helm already owns. Helm would undo a change by the Job, so it reissues the certificate itself. */}}
{{- with include "peat.helmSecret" (list $ $secret) | fromJson }}
{{- $data := .data }}
{{- if ne (dig "metadata" "annotations" "peat-gateway/names" "" .) (join "," $names) }}
{{- if not (hasKey $data "ca.key") }}
{{- fail (printf "can't reissue the certificate in the Secret %s, which has no ca.key: if it is your own, set tls.%s.source=secret and tls.%s.secretName, and first annotate it with helm.sh/resource-policy=keep" $secret $use $use) }}
{{- end }}
{{- $authority := buildCustomCert (get $data "ca.crt") (get $data "ca.key") }}
{{- $signed := genSignedCertWithKey $secret $hosts.ipAddresses $hosts.dnsNames 3650 $authority (genPrivateKey "ecdsa") }}
{{- $data = merge (dict "tls.crt" (b64enc $signed.Cert) "tls.key" (b64enc $signed.Key)) $data }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  {{- include "peat.metadata" $ | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
    peat-gateway/names: {{ join "," $names | quote }}
type: kubernetes.io/tls
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
