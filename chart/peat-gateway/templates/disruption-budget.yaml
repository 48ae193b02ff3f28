apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "peat.name" $ }}
  {{- include "peat.metadata" $ | nindent 2 }}
spec:
  # One pod regardless of the replica count, because the number of voters differs from it during scaling.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "peat.nodeLabels" . | nindent 6 }}
