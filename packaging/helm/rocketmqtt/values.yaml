image:
  repository: rocketmqtt
  tag: "" # defaults to the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of nodes. More than one requires RocketMQ, so set config.NAMESRV_ADDR too.
replicas: 1

# Configuration keys from docs/configuration.md, for example:
#
#   {maxConn: 50000, NAMESRV_ADDR: "namesrv:9876"}
#
# You must configure who may connect. Set username here and the secret key under secrets, or set
# passwordSecret, or set allowAnonymous: true here.
config: {}

# Secrets to pass as environment variables, such as {ROCKETMQTT_SECRET_KEY: ...}. Alternatively, set
# existingSecret to the name of a Secret that contains these variables.
secrets: {}
existingSecret: ""

# The name of a Secret that has a password file under the key "passwords". To create one, run:
#
#   rocketmqtt passwd passwords alice
#   kubectl create secret generic NAME --from-file=passwords
passwordSecret: ""

# The name of a Secret of type kubernetes.io/tls. If it is set, the broker accepts TLS on port 8883.
tlsSecret: ""

# Must be longer than the sum of config.drainTime and config.stopTimeout.
terminationGracePeriodSeconds: 30

service:
  type: ClusterIP # use LoadBalancer for devices outside the cluster
  annotations: {}

storage:
  size: 10Gi
  className: "" # defaults to the cluster's default storage class

resources:
  requests: {cpu: 100m, memory: 256Mi}

# Creates a ServiceMonitor for the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

# Creates a PrometheusRule with the alerts that docs/metrics.md lists.
prometheusRule:
  enabled: false
  labels: {}
