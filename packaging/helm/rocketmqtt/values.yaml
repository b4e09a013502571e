# The name of the StatefulSet and the Service. It defaults to the name of the release.
fullnameOverride: ""
# The label app.kubernetes.io/name. Set it if a parent chart includes this chart twice. A parent
# chart can also use the value "enabled" as the condition of its dependency.
nameOverride: ""

# The image is not published. Push the one from "make dist" to your own registry and name it here,
# or load it on every node.
image:
  repository: rocketmqtt
  tag: "" # defaults to the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of nodes. More than one requires RocketMQ, so set config.NAMESRV_ADDR too. 0 stops
# the broker and keeps its data. Each node has the name of its pod.
replicas: 1

# Configuration keys from docs/reference/configuration.md, for example:
#
#   {maxConn: 50000, NAMESRV_ADDR: "namesrv:9876"}
#
# Run that RocketMQ with flushDiskType=SYNC_FLUSH, or a power loss can lose acknowledged messages.
#
# You must configure who may connect. Set username here and the secret key under secrets, or set
# passwordSecret, or set login: users here to manage the devices through the API. To admit everyone,
# set allowAnonymous: true.
#
# The Services follow the ports that you set here. Secret keys, such as consolePassword, reach the
# pod through a Secret instead of its arguments.
config: {}

# Secrets to pass as environment variables, such as {ROCKETMQTT_SECRET_KEY: ...}. Alternatively, set
# existingSecret to the name of a Secret that contains these variables.
secrets: {}
existingSecret: ""

# The name of a Secret that has a password file under the key "passwords". To create one, run:
#
#   rocketmqtt passwd passwords alice
#   kubectl create secret generic NAME --from-file=passwords
#
# A Secret holds about 8,600 users. For a fleet, see docs/guides/provisioning.md.
passwordSecret: ""

# The name of a Secret of type kubernetes.io/tls. If it is set, the broker accepts TLS on port 8883.
tlsSecret: ""

# The text of an ACL file (docs/guides/permissions.md). Changes take effect without a restart. To
# read it from a file, use --set-file acl=FILE.
acl: ""

# The name of a Secret whose entries are mounted as files in /files, for keys that name a file:
#
#   kubectl create secret generic NAME --from-file=jwt.pem --from-file=ca.crt
#   config: {jwtKeyFile: /files/jwt.pem, sslCaCertFile: /files/ca.crt}
filesSecret: ""

# How long a node may take to load its data and reach RocketMQ before Kubernetes restarts it.
startupTimeoutSeconds: 3600

# On RocketMQ, a pod that stops disconnects its clients over 20 s, unless you set
# config.drainTime. A grace period of 30 is raised to cover drainTime and stopTimeout. Any other
# value is used as it is, and shortens the 20 s if they do not fit.
terminationGracePeriodSeconds: 30

# The Service for MQTT. It never includes the console.
service:
  type: ClusterIP # use LoadBalancer for devices outside the cluster
  annotations: {}
  # You can also set externalTrafficPolicy, loadBalancerClass, loadBalancerIP and
  # loadBalancerSourceRanges.

# The Service NAME-console, for the console and the HTTP API. It requires a login, so set
# config.consolePassword or config.consoleUsers, or put ROCKETMQTT_CONSOLE_PASSWORD into
# existingSecret. It takes the same values as service, and inherits none of them.
consoleService:
  enabled: true
  type: ClusterIP
  annotations: {}
  # A browser has to stay on one node. An Ingress or an external load balancer needs its own setting
  # for that; see docs/operate/console.md.
  sessionAffinity: ClientIP

storage:
  size: 10Gi
  className: "" # defaults to the cluster's default storage class
  existingClaim: "" # a PersistentVolumeClaim to use instead of a new one, for a single node

# The broker sizes its buffers and caches to stay within the memory limit. A limit of 1Gi is raised
# to match a larger requests.memory or config.memoryLimit. With "limits: null", the broker may use
# half of the machine's memory.
resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {memory: 1Gi}

# These values have the format of the corresponding fields of a pod.
podAnnotations: {}
podLabels: {}
podSecurityContext: {} # replaces the default, which runs the broker as user and group 65532
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: [] # replaces the default, which spreads the nodes over hosts
priorityClassName: ""
serviceAccountName: ""
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

# Creates a ServiceMonitor for the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

# Creates a PrometheusRule with the alerts that docs/reference/metrics.md lists.
prometheusRule:
  enabled: false
  labels: {}
