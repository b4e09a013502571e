{{- $console := include "rocketmqtt.console" . | fromJson }}
{{- $service := .Values.consoleService | default dict }}
{{- $type := $service.type | default "ClusterIP" }}
{{- if not $console.missing }}
# The console and the HTTP API. They have their own Service, so that exposing MQTT to devices does
# not expose them too.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rocketmqtt.fullname" . }}-console
  labels:
    {{- include "rocketmqtt.labels" . | nindent 4 }}
    app.kubernetes.io/component: console
  {{- with $service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $type }}
  {{- with pick $service "externalTrafficPolicy" "loadBalancerClass" "loadBalancerIP" "loadBalancerSourceRanges" }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  # A browser's login is valid only on the node that accepted it.
  sessionAffinity: {{ $service.sessionAffinity | default "ClientIP" }}
  selector: {{- include "rocketmqtt.selector" . | nindent 4 }}
  ports:
    - {name: {{ $console.scheme }}, port: {{ $console.port }}, targetPort: console}
{{- else if and (ne $type "ClusterIP") (ne (toString $service.enabled) "false") }}
  {{- fail (printf "consoleService.type=%s cannot expose the console, because %s" $type $console.missing) }}
{{- end }}
