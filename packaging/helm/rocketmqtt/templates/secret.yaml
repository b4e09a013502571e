{{- if and .Values.secrets (not .Values.existingSecret) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "rocketmqtt.fullname" . }}
  labels: {{- include "rocketmqtt.labels" . | nindent 4 }}
type: Opaque
stringData: {{- toYaml .Values.secrets | nindent 2 }}
{{- end }}
{{- with (include "rocketmqtt.config" . | fromJson).secrets }}
---
# The secret entries of config. As arguments, they would be visible to anyone who can list pods.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "rocketmqtt.fullname" $ }}-config
  labels: {{- include "rocketmqtt.labels" $ | nindent 4 }}
type: Opaque
stringData: {{- toYaml . | nindent 2 }}
{{- end }}
