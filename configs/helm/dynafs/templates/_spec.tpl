{{/* A value as one line of TOML, without nulls. Helm's toToml would write whole numbers as floats. */}}
{{- define "dynafs.toml" -}}
{{- $parts := list }}
{{- if kindIs "map" . }}
  {{- range $name, $value := . }}
    {{- if not (kindIs "invalid" $value) }}
      {{- $parts = append $parts (print (toJson $name) " = " (include "dynafs.toml" $value)) }}
    {{- end }}
  {{- end }}
  {{- print "{" (join ", " $parts) "}" }}
{{- else if kindIs "slice" . }}
  {{- range . }}
    {{- $parts = append $parts (include "dynafs.toml" .) }}
  {{- end }}
  {{- print "[" (join ", " $parts) "]" }}
{{- else }}
  {{- toJson . }}
{{- end }}
{{- end }}

{{/* The file for `dynafs apply`. It has only the paths at which the Job finds the secrets. */}}
{{- define "dynafs.spec" -}}
spec.format = 6
{{- range $section := list "buckets" "policies" "groups" "keys" }}
  {{- range $name, $entry := get $.Values $section | default dict }}
    {{- if kindIs "map" $entry }}
      {{- $fields := omit $entry "existingSecret" "secretKey" }}
      {{- if $entry.existingSecret }}
        {{- $_ := set $fields "secret_file" (print "/etc/dynafs/key-secrets/" $name) }}
      {{- end }}
{{ $section }}.{{ toJson $name }} = {{ include "dynafs.toml" $fields }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
