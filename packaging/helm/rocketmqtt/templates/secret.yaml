{{- if and .Values.secrets (not .Values.existingSecret) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "labels" . | nindent 4 }}
type: Opaque
stringData: {{- toYaml .Values.secrets | nindent 2 }}
{{- end }}
