apiVersion: v1
kind: Service
metadata:
  name: {{ include "dynafs.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "dynafs.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.service.externalTrafficPolicy | default "Cluster" }}
  {{- end }}
  selector: {{- include "dynafs.selector" . | nindent 4 }}
  ports:
    - {name: api, port: 8080, targetPort: api}
    - {name: s3, port: 8480, targetPort: s3}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dynafs.name" . }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "dynafs.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Pods must find each other in order to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "dynafs.selector" . | nindent 4 }}
  ports:
    - {name: api, port: 8080, targetPort: api}
    - {name: peers, port: 7400, targetPort: peers}
