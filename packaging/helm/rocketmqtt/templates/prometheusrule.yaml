{{- if .Values.prometheusRule.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "rocketmqtt.fullname" . }}
  labels:
    {{- include "rocketmqtt.labels" . | nindent 4 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- /* The Prometheus Operator names the job after the Service. */}}
  {{- .Files.Get "alerts.yaml" | replace ".*rocketmqtt.*" (printf ".*rocketmqtt.*|%s-nodes" (include "rocketmqtt.fullname" .)) | nindent 2 }}
{{- end }}
