{{- $budget := .Values.podDisruptionBudget | default dict }}
{{- if dig "enabled" true $budget }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "peat.name" $ }}
  {{- include "peat.metadata" $ | nindent 2 }}
  {{- with $budget.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  # By default one pod regardless of the replica count, because the number of voters differs from it during scaling.
  maxUnavailable: {{ dig "maxUnavailable" 1 $budget | int }}
  {{- with $budget.unhealthyPodEvictionPolicy }}
  unhealthyPodEvictionPolicy: {{ . }}
  {{- end }}
  selector:
    matchLabels: {{- include "peat.nodeLabels" . | nindent 6 }}
{{- end }}
