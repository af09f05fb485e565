apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "dynafs.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "dynafs.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "dynafs.selector" . | nindent 6 }}
