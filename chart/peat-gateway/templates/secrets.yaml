{{- range $variable, $secret := include "peat.secretSettings" . | fromYaml }}
{{- if $secret.generated }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "peat.name" $ }}-{{ $secret.key }}
  {{- include "peat.metadata" $ | nindent 2 }}
  annotations:
    # Volumes outlive a release, and are useless without these secrets.
    helm.sh/resource-policy: keep
{{- if eq $variable "PEAT_KEK" }}
# Tools that render without cluster access generate a new key each time. This stops them from overwriting the first key.
immutable: true
{{- end }}
data:
  {{ $secret.key }}: {{ lookup "v1" "Secret" $.Release.Namespace $secret.name | dig "data" $secret.key (randBytes 32 | sha256sum | b64enc) }}
{{- end }}
{{- end }}
