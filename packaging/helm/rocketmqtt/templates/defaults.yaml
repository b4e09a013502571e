{{- $drain := (include "rocketmqtt.shutdown" . | fromJson).defaultDrain }}
{{- /* The clients of a single pod have nowhere to go, so draining would prolong their outage. */}}
{{- if and $drain (gt (int .Values.replicas) 1) }}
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
