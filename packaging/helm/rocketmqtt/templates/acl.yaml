{{- if .Values.acl }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "rocketmqtt.fullname" . }}-acl
  labels: {{- include "rocketmqtt.labels" . | nindent 4 }}
data:
  acl: {{ toJson .Values.acl }}
{{- end }}
