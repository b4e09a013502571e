{{- $drain := (include "rocketmqtt.shutdown" . | fromJson).defaultDrain }}
{{- if $drain }}
# The pod lists this first under envFrom, so that even a Secret that the chart cannot read overrides
# it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "rocketmqtt.fullname" . }}-defaults
  labels: {{- include "rocketmqtt.labels" . | nindent 4 }}
data:
  ROCKETMQTT_DRAIN_TIME: {{ $drain }}s
{{- end }}
