{{/*
"helm upgrade --reuse-values" does not apply the defaults of a newer chart, so the templates must
work when a value is missing.
*/}}

{{- define "rocketmqtt.fullname" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "rocketmqtt.selector" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default "rocketmqtt" }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "rocketmqtt.labels" -}}
{{ include "rocketmqtt.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | replace "+" "_" | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* rocketmqtt.mebibytes converts a size such as 2Gi or 2GB. Decimal units are rounded up. */}}
{{- define "rocketmqtt.mebibytes" -}}
{{- $text := toString . | upper }}
{{- $unit := get (dict "K" 1024 "M" 1048576 "G" 1073741824 "T" 1099511627776) (regexFind "[KMGT]" $text) | default 1 }}
{{- divf (mulf (regexFind "^[0-9.]+(E[+]?[0-9]+)?" $text | float64) $unit) 1048576 | ceil | int64 }}
{{- end }}

{{/*
rocketmqtt.resources raises the default memory limit to the request, which Kubernetes requires, and
to memoryLimit, which the broker would otherwise be killed for using.
*/}}
{{- define "rocketmqtt.resources" -}}
{{- $resources := deepCopy (.Values.resources | default dict) }}
{{- if eq (toString ($resources.limits).memory) "1Gi" }}
  {{- $configured := (include "rocketmqtt.config" . | fromJson).effective.MEMORYLIMIT | default 0 }}
  {{- $requested := ($resources.requests).memory | default 0 }}
  {{- $needed := max (include "rocketmqtt.mebibytes" $configured) (include "rocketmqtt.mebibytes" $requested) }}
  {{- if gt $needed 1024 }}
    {{- $_ := set $resources.limits "memory" (printf "%dMi" $needed) }}
  {{- end }}
{{- end }}
{{- toYaml $resources }}
{{- end }}
