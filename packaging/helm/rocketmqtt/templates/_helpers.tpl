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
