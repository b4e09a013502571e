{{- $ports := include "rocketmqtt.ports" . | fromJson -}}
# The service that devices connect to.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rocketmqtt.fullname" . }}
  labels: {{- include "rocketmqtt.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with pick .Values.service "externalTrafficPolicy" "loadBalancerClass" "loadBalancerIP" "loadBalancerSourceRanges" }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  selector: {{- include "rocketmqtt.selector" . | nindent 4 }}
  ports:
    {{- range $ports.clients }}
    {{- if .open }}
    - {name: {{ .name }}, port: {{ .number }}, targetPort: {{ .name }}}
    {{- end }}
    {{- end }}
---
# A headless service that lets Prometheus scrape each node. It is reachable only inside the cluster,
# because the metrics port has no authentication.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rocketmqtt.fullname" . }}-nodes
  labels:
    {{- include "rocketmqtt.labels" . | nindent 4 }}
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "rocketmqtt.selector" . | nindent 4 }}
  ports:
    - {name: metrics, port: {{ $ports.metrics }}, targetPort: metrics}
