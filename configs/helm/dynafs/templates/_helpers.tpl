{{/* At most 52 characters: Kubernetes appends a revision hash to it in a label. */}}
{{- define "dynafs.name" -}}
{{- $name := contains "dynafs" .Release.Name | ternary .Release.Name (print .Release.Name "-dynafs") -}}
{{- $name | replace "." "-" | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{/* A pod keeps its name in this domain when its IP address changes. */}}
{{- define "dynafs.domain" -}}
{{ include "dynafs.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "dynafs.selector" -}}
app.kubernetes.io/name: dynafs
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "dynafs.labels" -}}
{{ include "dynafs.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "dynafs.validate" -}}
{{- if not .Values.image.repository }}
  {{- fail "set image.repository: no image is published, so build the Dockerfile and push it to your registry" }}
{{- else if not .Values.existingSecret }}
  {{- fail "set existingSecret to a Secret with the keys cluster-secret and http-token" }}
{{- else if ne (empty .Values.tls.existingSecret) .Values.plainHttp }}
  {{- fail "set either tls.existingSecret or, behind a TLS proxy, plainHttp=true" }}
{{- else if gt (int .Values.founding.copies) (int .Values.founding.members) }}
  {{- fail "founding.copies must not exceed founding.members" }}
{{- else if and .Release.IsInstall (lt (int .Values.replicas) (int .Values.founding.members)) }}
  {{- fail "replicas must be at least founding.members: a new cluster waits for all of them" }}
{{- end }}
{{- end }}
