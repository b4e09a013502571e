{{- if and (gt (int .Values.replicas) 1) (not .Values.config.NAMESRV_ADDR) }}
{{- fail "more than one replica requires RocketMQ; set config.NAMESRV_ADDR, or replicas=1" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ .Release.Name }}-nodes
  selector:
    matchLabels: {{- include "selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "labels" . | nindent 8 }}
      annotations: # changing a secret triggers a rolling restart
        checksum/secrets: {{ toJson .Values.secrets | sha256sum }}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "selector" . | nindent 14 }}
      containers:
        - name: rocketmqtt
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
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
            {{- range $key, $value := .Values.config }}
            - {{ printf "--set=%s=%s" $key (kindIs "string" $value | ternary $value (toJson $value)) | quote }}
            {{- end }}
          {{- if or .Values.secrets .Values.existingSecret }}
          envFrom:
            - secretRef: {name: {{ .Values.existingSecret | default .Release.Name }}}
          {{- end }}
          ports:
            - {name: mqtt, containerPort: 1883}
            - {name: mqtts, containerPort: 8883}
            - {name: ws, containerPort: 8888}
            - {name: metrics, containerPort: 9090}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 3
            failureThreshold: 6
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if .Values.tlsSecret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- if .Values.passwordSecret }}
            - {name: login, mountPath: /login, readOnly: true}
            {{- end }}
      {{- if or .Values.tlsSecret .Values.passwordSecret }}
      volumes:
        {{- with .Values.tlsSecret }}
        - {name: tls, secret: {secretName: {{ . }}}}
        {{- end }}
        {{- with .Values.passwordSecret }}
        - {name: login, secret: {secretName: {{ . }}}}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
