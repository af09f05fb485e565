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

{{/* What the pods of nodes and of hooks have in common. */}}
{{- define "dynafs.pod" -}}
automountServiceAccountToken: false
# Their DYNAFS_* variables would look like settings.
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
priorityClassName: {{ quote .Values.priorityClassName }}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "dynafs.container" -}}
image: {{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The variables with which the `dynafs` command reaches a pod. Takes a list: the context, and the pod's name. */}}
{{- define "dynafs.clientEnv" -}}
{{- $pod := last . }}
{{- with first . -}}
- name: DYNAFS_URL
  value: {{ .Values.plainHttp | ternary "http" "https" }}://{{ $pod }}.{{ include "dynafs.domain" . }}:8080
- name: DYNAFS_TOKEN
  value: "@/etc/dynafs/secrets/http-token"
{{- if .Values.tls.existingSecret }}
- name: DYNAFS_CA
  value: /etc/dynafs/tls/{{ .Values.tls.caKey }}
{{- end }}
{{- end }}
{{- end }}

{{/* The files that those variables name, without the cluster secret and the private key. */}}
{{- define "dynafs.clientVolumes" -}}
- name: secrets
  secret:
    secretName: {{ quote .Values.existingSecret }}
    defaultMode: 288
    items: [{key: http-token, path: http-token}]
{{- with .Values.tls.existingSecret }}
- name: tls
  secret:
    secretName: {{ quote . }}
    defaultMode: 288
    items: [{key: {{ quote $.Values.tls.caKey }}, path: {{ quote $.Values.tls.caKey }}}]
{{- end }}
{{- end }}

{{- define "dynafs.clientMounts" -}}
- {name: secrets, mountPath: /etc/dynafs/secrets, readOnly: true}
{{- if .Values.tls.existingSecret }}
- {name: tls, mountPath: /etc/dynafs/tls, readOnly: true}
{{- end }}
{{- end }}

{{/* With --reuse-values, a release of an older chart lacks these values and their defaults. */}}
{{- define "dynafs.encryption" -}}
{{ merge (dict) (.Values.encryption | default dict) (dict "masterKey" "master-key") | toYaml }}
{{- end }}

{{- define "dynafs.validate" -}}
{{- $encryption := include "dynafs.encryption" . | fromYaml }}
{{- if not .Values.image.repository }}
  {{- fail "set image.repository: no image is published, so build the Dockerfile and push it to your registry" }}
{{- else if not .Values.existingSecret }}
  {{- fail "set existingSecret to a Secret with the keys cluster-secret and http-token" }}
{{- else if ne (empty .Values.tls.existingSecret) .Values.plainHttp }}
  {{- fail "set either tls.existingSecret or, behind a TLS proxy, plainHttp=true" }}
{{- else if and $encryption.previousMasterKey (not $encryption.existingSecret) }}
  {{- fail "set encryption.existingSecret to the Secret that has encryption.previousMasterKey" }}
{{- else if eq $encryption.masterKey ($encryption.previousMasterKey | default "") }}
  {{- fail "set encryption.masterKey to the new key: it is the same as encryption.previousMasterKey" }}
{{- else if gt (int .Values.founding.copies) (int .Values.founding.members) }}
  {{- fail "founding.copies must not exceed founding.members" }}
{{- else if and .Release.IsInstall (lt (int .Values.replicas) (int .Values.founding.members)) }}
  {{- fail "replicas must be at least founding.members: a new cluster waits for all of them" }}
{{- end }}
{{- end }}
