{{- /* With --reuse-values, a release of an older chart lacks these values. */}}
{{- $apply := .Values.apply | default dict }}
{{- $name := include "dynafs.name" . }}
{{- if and (gt (int .Values.replicas) 0) (or .Values.buckets .Values.keys .Values.groups .Values.policies) -}}
{{- $spec := include "dynafs.spec" . }}
{{- /* Under a fixed name, a kubelet could give the Job an earlier version from its cache. */}}
{{- $map := printf "%s-apply-%s" $name (sha256sum $spec | trunc 10) -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $map }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "dynafs.labels" . | nindent 4 }}
data:
  store.toml: |
    {{- $spec | nindent 4 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-apply
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "dynafs.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    # A Job that has succeeded stays too, since its log lists the changes.
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 2
  # Within Helm's default timeout, also if a Secret is missing.
  activeDeadlineSeconds: 280
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      # Not the labels of nodes: Services, the disruption budget and the anti-affinity select those.
      labels:
        app.kubernetes.io/name: dynafs-apply
        app.kubernetes.io/instance: {{ .Release.Name | quote }}
      annotations: {{ $apply.podAnnotations | default dict | toJson }}
    spec:
      {{- include "dynafs.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: apply
          {{- include "dynafs.container" . | nindent 10 }}
          command:
            - sh
            - -ec
            # Without --wait, Helm runs this while the pods start. Most changes need only a quorum, so the wait may fail.
            - |
              timeout 120 sh -c 'until dynafs ring check > /dev/null 2>&1; do sleep 3; done' || true
              exec dynafs apply -f /etc/dynafs/spec/store.toml {{- if $apply.prune }} --prune --yes {{- end }}
          env:
            {{- include "dynafs.clientEnv" (list . (print $name "-0")) | nindent 12 }}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: spec, mountPath: /etc/dynafs/spec, readOnly: true}
            - {name: key-secrets, mountPath: /etc/dynafs/key-secrets, readOnly: true}
            {{- include "dynafs.clientMounts" . | nindent 12 }}
      volumes:
        - name: spec
          configMap: {name: {{ $map }}}
        - name: key-secrets
          projected:
            defaultMode: 288
            sources:
              {{- range $id, $key := .Values.keys }}
              {{- with ($key | default dict).existingSecret }}
              - secret:
                  name: {{ quote . }}
                  items: [{key: {{ $key.secretKey | default "secret" | quote }}, path: {{ quote $id }}}]
              {{- end }}
              {{- end }}
        {{- include "dynafs.clientVolumes" . | nindent 8 }}
{{- end }}
