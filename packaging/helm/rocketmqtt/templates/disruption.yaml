# When Kubernetes nodes are drained, evict only one broker pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "rocketmqtt.fullname" . }}
  labels: {{- include "rocketmqtt.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "rocketmqtt.selector" . | nindent 6 }}
