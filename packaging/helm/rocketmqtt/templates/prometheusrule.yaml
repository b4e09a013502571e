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
  {{- $job := print (include "rocketmqtt.fullname" .) "-nodes" }}
  {{- $spec := .Files.Get "alerts.yaml" | replace ".*rocketmqtt.*" (print ".*rocketmqtt.*|" $job) | fromYaml }}
  {{- range (first $spec.groups).rules }}
    {{- if and (eq .alert "RocketmqttTargetMissing") $.Values.serviceMonitor.enabled }}
      {{- /* The chart knows how many targets to expect. Without any, absent() is 1. */}}
      {{- $up := printf "up{job=%q, namespace=%q}" $job $.Release.Namespace }}
      {{- $_ := set . "expr" (printf "(count by (job, namespace) (%s) or absent(%s) - 1) < %d" $up $up (int $.Values.replicas)) }}
    {{- end }}
  {{- end }}
  {{- toYaml $spec | nindent 2 }}
{{- end }}
