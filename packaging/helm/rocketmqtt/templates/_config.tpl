{{/* The broker ignores letter case and separators in the name of a key. */}}
{{- define "rocketmqtt.normalize" -}}
{{ regexReplaceAll "[-_.]" . "" | upper }}
{{- end }}

{{/*
rocketmqtt.config interprets the values, and returns a JSON object:

  args       the entries of config that are not secret, as arguments
  secrets    the other entries, by environment variable
  effective  every setting that the chart can see, as text, by normalized name
  unseen     whether settings also come from sources that the chart cannot read
*/}}
{{- define "rocketmqtt.config" -}}
{{- $keys := .Files.Get "keys.yaml" | fromYaml }}
{{- $args := list }}
{{- $secrets := dict }}
{{- $effective := dict }}
{{- range $name, $value := (empty .Values.existingSecret | ternary .Values.secrets dict) }}
  {{- $_ := set $effective (include "rocketmqtt.normalize" (trimPrefix "ROCKETMQTT_" $name)) $value }}
{{- end }}
{{- range .Values.extraEnv }}
  {{- if and (hasPrefix "ROCKETMQTT_" .name) (or .value .valueFrom) }}
    {{- $_ := set $effective (include "rocketmqtt.normalize" (trimPrefix "ROCKETMQTT_" .name)) (.value | default "unknown") }}
  {{- end }}
{{- end }}
{{- range $key, $value := .Values.config }}
  {{- /* keys.yaml lists a key such as bridge.cloud.password as bridge.NAME.password. */}}
  {{- $parts := splitList "." $key }}
  {{- $known := get $keys (include "rocketmqtt.normalize" $key) | default dict }}
  {{- $variable := $known.variable }}
  {{- if and (not $known) (eq (len $parts) 3) }}
    {{- $known = get $keys (include "rocketmqtt.normalize" (print (first $parts) "NAME" (last $parts))) | default dict }}
    {{- $variable = $known.variable | default "" | replace "_NAME_" (printf "_%s_" (index $parts 1 | replace "-" "_" | upper)) }}
  {{- end }}
  {{- $text := kindIs "string" $value | ternary $value (toJson $value) }}
  {{- /* YAML reads an unquoted off as false. */}}
  {{- if and $known.acceptsOff (kindIs "bool" $value) (not $value) }}
    {{- $text = "off" }}
  {{- end }}
  {{- $secret := $known.secret | default "" }}
  {{- if or (eq $secret "always") (and (eq $secret "query") (regexMatch "[?@]|://[^/]*/." $text)) }}
    {{- $_ := set $secrets $variable $text }}
  {{- else }}
    {{- $args = append $args (printf "--set=%s=%s" $key $text) }}
  {{- end }}
  {{- $_ := set $effective (include "rocketmqtt.normalize" $key) $text }}
{{- end }}
{{- $unseen := or .Values.existingSecret .Values.extraEnvFrom $effective.CONF (has "unknown" (values $effective)) | empty | not }}
{{- dict "args" $args "secrets" $secrets "effective" $effective "unseen" $unseen | toJson }}
{{- end }}

{{/* rocketmqtt.isTrue returns a nonempty text if the broker reads its argument as true. */}}
{{- define "rocketmqtt.isTrue" -}}
{{ if has (toString . | lower) (list "true" "yes" "on" "1") }}true{{ end }}
{{- end }}

{{/*
rocketmqtt.ports returns a JSON object with the port for metrics, and the list of ports for clients.
Each has a name and a number, and is open unless it requires TLS and TLS is off. With needClientAuth,
the broker opens a plaintext port only if it is named.
*/}}
{{- define "rocketmqtt.ports" -}}
{{- $set := (include "rocketmqtt.config" . | fromJson).effective }}
{{- $tls := or .Values.tlsSecret (include "rocketmqtt.isTrue" (or $set.ENABLETLSSERVER $set.ENABLETLSSEVER)) | empty | not }}
{{- $plain := include "rocketmqtt.isTrue" $set.NEEDCLIENTAUTH | empty }}
{{- $all := list
  (dict "name" "mqtt" "number" ($set.MQTTPORT | default ($plain | ternary "1883" "off")) "open" true)
  (dict "name" "mqtts" "number" ($set.MQTTTLSPORT | default "8883") "open" $tls)
  (dict "name" "ws" "number" ($set.MQTTWSPORT | default ($plain | ternary "8888" "off")) "open" true)
  (dict "name" "wss" "number" ($set.MQTTWSSPORT | default "off") "open" $tls) }}
{{- range $key, $number := $set }}
  {{- if regexMatch "^LISTENER.+PORT$" $key }}
    {{- $all = append $all (dict "name" (print "tcp-" $number) "number" $number "open" true) }}
  {{- end }}
{{- end }}
{{- $clients := list }}
{{- $used := list }}
{{- range $all }}
  {{- if .open }}{{ $used = append $used .number }}{{ end }}
{{- end }}
{{- $listed := list }}
{{- range $all }}
  {{- if and (gt (atoi .number) 0) (not (has .number $listed)) (or .open (not (has .number $used))) }}
    {{- $clients = append $clients . }}
    {{- $listed = append $listed .number }}
  {{- end }}
{{- end }}
{{- dict "clients" $clients "metrics" ($set.EXPORTERPORT | default "9090") | toJson }}
{{- end }}

{{/*
rocketmqtt.servingProbe returns the action of the startup and readiness probes.

A node on RocketMQ leaves its clients to the others while /readyz fails. A standalone broker has to
stay in its Service, because a full disk fails /readyz until subscribers have drained it. It is
ready once it has loaded its data and opened its MQTT port. If the kubelet might not reach that
port, it is ready while it is alive.
*/}}
{{- define "rocketmqtt.servingProbe" -}}
{{- $config := include "rocketmqtt.config" . | fromJson }}
{{- $port := "" }}
{{- range (include "rocketmqtt.ports" . | fromJson).clients }}
  {{- /* An additional listener may use QUIC. */}}
  {{- if and .open (not $port) (not (hasPrefix "tcp-" .name)) }}{{ $port = .name }}{{ end }}
{{- end }}
{{- $hasAddress := keys $config.effective | join " " | contains "BINDADDRESS" }}
{{- if or $config.effective.NAMESRVADDR (gt (int .Values.replicas) 1) -}}
httpGet: {path: /readyz, port: metrics}
{{- else if and $port (not $hasAddress) (not $config.unseen) -}}
tcpSocket: {port: {{ $port }}}
{{- else -}}
httpGet: {path: /healthz, port: metrics}
{{- end }}
{{- end }}

{{/* rocketmqtt.validate fails if the values describe a broker that cannot start. */}}
{{- define "rocketmqtt.validate" -}}
{{- $set := (include "rocketmqtt.config" . | fromJson).effective }}
{{- $unseen := (include "rocketmqtt.config" . | fromJson).unseen }}
{{- if gt (int .Values.replicas) 1 }}
  {{- if not (or $set.NAMESRVADDR $set.CONF) }}
    {{- fail "more than one replica requires RocketMQ; set config.NAMESRV_ADDR, or replicas=1" }}
  {{- end }}
  {{- if .Values.storage.existingClaim }}
    {{- fail "nodes cannot share a volume; remove storage.existingClaim, or set replicas=1" }}
  {{- end }}
{{- end }}
{{- if or (le (atoi ($set.EXPORTERPORT | default "9090")) 0) (not (include "rocketmqtt.isTrue" ($set.ENABLEPROMETHEUS | default "true"))) }}
  {{- fail "the pod's probes need the metrics port; set config.exporterPort to a port number, and remove config.enablePrometheus" }}
{{- end }}
{{- if not $unseen }}
  {{- if and $set.SECRETKEY (not $set.USERNAME) }}
    {{- fail "signature authentication needs both config.username and secrets.ROCKETMQTT_SECRET_KEY" }}
  {{- end }}
  {{- if and $set.USERNAME (not (or $set.SECRETKEY $set.PASSWORD)) }}
    {{- fail "config.username needs secrets.ROCKETMQTT_PASSWORD, or secrets.ROCKETMQTT_SECRET_KEY for signatures" }}
  {{- end }}
  {{- $method := or .Values.passwordSecret $set.PASSWORDFILE $set.USERNAME $set.LOGIN $set.HTTPLOGINURL $set.CERTIFICATEUSER }}
  {{- $method = or $method $set.JWTSECRETFILE $set.JWTKEYFILE $set.JWTKEYSURL (include "rocketmqtt.isTrue" $set.ALLOWANONYMOUS) }}
  {{- /* The broker itself checks listeners that have their own address or authentication. */}}
  {{- range $key, $_ := $set }}
    {{- $method = or $method (regexMatch "^(BINDADDRESS$|LISTENER|MQTT.*LOGIN$)" $key) }}
  {{- end }}
  {{- if not $method }}
    {{- fail (print "no authentication is configured, so the broker would not start; set passwordSecret, or config.login=users, "
      "or config.username and secrets.ROCKETMQTT_PASSWORD, or admit everyone with config.allowAnonymous=true") }}
  {{- end }}
{{- end }}
{{- end }}
