{{- define "peat.servesPods" }}{{ if or (ne .Values.tls.api.source "none") .Values.settings.PEAT_ALLOW_PLAIN_HTTP }}yes{{ end }}{{ end }}

{{/* The variables with which a pod in this chart calls the API as its administrator. */}}
{{- define "peat.clientEnv" -}}
- {name: PEAT_ADMIN_TOKEN_FILE, value: /etc/peat-gateway/token}
{{- if include "peat.servesPods" . }}
- {name: PEAT_URL, value: "{{ include "peat.scheme" . }}://{{ include "peat.apiHost" . }}:{{ .Values.service.port }}"}
{{- else }}
- {name: PEAT_URL, value: {{ required "the API is only reachable through the proxy: set settings.PEAT_PUBLIC_URL" .Values.settings.PEAT_PUBLIC_URL | quote }}}
{{- end }}
{{- if and (eq .Values.tls.api.source "none") .Values.settings.PEAT_ALLOW_PLAIN_HTTP }}
- {name: PEAT_ALLOW_PLAIN_HTTP, value: "true"}
{{- end }}
{{- if ne .Values.tls.api.source "none" }}
- {name: PEAT_CA, value: /etc/peat-gateway/tls.crt}
{{- end }}
{{- end }}

{{/* The volume with the files that those variables name. Mount it at /etc/peat-gateway. */}}
{{- define "peat.clientVolume" -}}
{{- $token := (include "peat.secretSettings" . | fromYaml).PEAT_ADMIN_TOKEN -}}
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
          {{- /* The pods load a reissued certificate with a delay, but the chart's CA stays the same. */}}
          items: [{key: {{ eq .Values.tls.api.source "chart" | ternary "ca.crt" "tls.crt" }}, path: tls.crt}]
      {{- end }}
{{- end }}
