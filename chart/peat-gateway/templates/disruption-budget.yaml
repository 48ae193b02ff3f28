apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "peat.name" $ }}
  {{- include "peat.metadata" $ | nindent 2 }}
spec:
  # One pod whatever the replicas: while the StatefulSet is scaled, the voters differ from the replicas.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "peat.nodeLabels" . | nindent 6 }}
