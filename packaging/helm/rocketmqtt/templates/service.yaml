# The service that devices connect to.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "selector" . | nindent 4 }}
  ports:
    - {name: mqtt, port: 1883, targetPort: mqtt}
    {{- if .Values.tlsSecret }}
    - {name: mqtts, port: 8883, targetPort: mqtts}
    {{- end }}
    - {name: ws, port: 8888, targetPort: ws}
---
# A headless service that lets Prometheus scrape each node. It is reachable only inside the cluster,
# because the metrics port has no authentication.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels:
    {{- include "labels" . | nindent 4 }}
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "selector" . | nindent 4 }}
  ports:
    - {name: metrics, port: 9090, targetPort: metrics}
