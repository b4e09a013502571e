{{- include "rocketmqtt.validate" . }}
{{- $name := include "rocketmqtt.fullname" . }}
{{- $config := include "rocketmqtt.config" . | fromJson }}
{{- $ports := include "rocketmqtt.ports" . | fromJson }}
{{- $console := include "rocketmqtt.console" . | fromJson }}
{{- $shutdown := include "rocketmqtt.shutdown" . | fromJson }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "rocketmqtt.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  selector:
    matchLabels: {{- include "rocketmqtt.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "rocketmqtt.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations: # changing a secret triggers a rolling restart
        checksum/secrets: {{ toJson .Values.secrets | sha256sum }}
        {{- with $config.secrets }}
        checksum/config: {{ toJson . | sha256sum }}
        {{- end }}
        {{- range $key, $value := .Values.podAnnotations }}
        {{ quote $key }}: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
        {{- end }}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ int $shutdown.grace }}
      {{- with .Values.podSecurityContext }}
      securityContext: {{- toYaml . | nindent 8 }}
      {{- else }}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      {{- end }}
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" "priorityClassName" "serviceAccountName" "topologySpreadConstraints" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- if not .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "rocketmqtt.selector" . | nindent 14 }}
      {{- end }}
      containers:
        - name: rocketmqtt
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default (.Chart.AppVersion | replace "+" "-") }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - serve
            {{- if .Values.tlsSecret }}
            - --set=enableTlsSever=true
            - --set=sslServerCertFile=/tls/tls.crt
            - --set=sslServerKeyFile=/tls/tls.key
            {{- end }}
            {{- if .Values.passwordSecret }}
            - --set=passwordFile=/login/passwords
            {{- end }}
            {{- if .Values.acl }}
            - --set=aclFile=/acl/acl
            {{- end }}
            {{- /* The image confines the console if bindAddress confines the clients, as for a sidecar. */}}
            {{- if and $config.effective.BINDADDRESS $console.login (not (or $console.missing $config.unseen $config.effective.CONSOLEADDRESS)) }}
            - --set=consoleAddress=*
            {{- end }}
            {{- range $config.args }}
            - {{ quote . }}
            {{- end }}
          {{- if or $config.secrets .Values.extraEnv }}
          env:
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
            {{- range $variable, $_ := $config.secrets }}
            - {name: {{ $variable }}, valueFrom: {secretKeyRef: {name: {{ $name }}-config, key: {{ $variable }}}}}
            {{- end }}
          {{- end }}
          {{- if or $shutdown.defaultDrain .Values.secrets .Values.existingSecret .Values.extraEnvFrom }}
          envFrom:
            {{- if $shutdown.defaultDrain }}
            - configMapRef: {name: {{ $name }}-defaults, optional: true} # drainTime
            {{- end }}
            {{- if or .Values.secrets .Values.existingSecret }}
            - secretRef: {name: {{ .Values.existingSecret | default $name }}}
            {{- end }}
            {{- range .Values.extraEnvFrom }}
            - {{ toJson . }}
            {{- end }}
          {{- end }}
          ports:
            {{- range $ports.clients }}
            - {name: {{ .name }}, containerPort: {{ .number }}}
            {{- end }}
            - {name: metrics, containerPort: {{ $ports.metrics }}}
            {{- if not $console.missing }}
            - {name: console, containerPort: {{ $console.port }}}
            {{- end }}
          # The liveness probe starts only when the node has loaded its data and reached RocketMQ.
          startupProbe:
            {{ include "rocketmqtt.servingProbe" . }}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div (add1 (.Values.startupTimeoutSeconds | default 3600)) 2 }}
          readinessProbe:
            {{ include "rocketmqtt.servingProbe" . }}
            periodSeconds: 2 # "nodes drain" allows 10 s for three failures
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 3
            failureThreshold: 6
          {{- /* The sleep uses half of the margin in rocketmqtt.shutdown. */}}
          {{- $hasMargin := ge (sub $shutdown.grace $shutdown.needed) 4 }}
          {{- if and $config.effective.NAMESRVADDR $hasMargin (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}
          # SIGTERM closes the ports at once, so the Service has to drop the pod first.
          lifecycle: {preStop: {sleep: {seconds: 2}}}
          {{- end }}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources: {{- include "rocketmqtt.resources" . | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if .Values.tlsSecret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- if .Values.passwordSecret }}
            - {name: login, mountPath: /login, readOnly: true}
            {{- end }}
            {{- if .Values.acl }}
            - {name: acl, mountPath: /acl, readOnly: true}
            {{- end }}
            {{- if .Values.filesSecret }}
            - {name: files, mountPath: /files, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      {{- if or .Values.tlsSecret .Values.passwordSecret .Values.acl .Values.filesSecret .Values.storage.existingClaim .Values.extraVolumes }}
      volumes:
        {{- with .Values.tlsSecret }}
        - {name: tls, secret: {secretName: {{ . }}}}
        {{- end }}
        {{- with .Values.passwordSecret }}
        - {name: login, secret: {secretName: {{ . }}}}
        {{- end }}
        {{- if .Values.acl }}
        - {name: acl, configMap: {name: {{ $name }}-acl}}
        {{- end }}
        {{- with .Values.filesSecret }}
        - {name: files, secret: {secretName: {{ . }}}}
        {{- end }}
        {{- with .Values.storage.existingClaim }}
        - {name: data, persistentVolumeClaim: {claimName: {{ . }}}}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
      {{- end }}
  {{- if not .Values.storage.existingClaim }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
  {{- end }}
