{{/*
rocketmqtt.console returns a JSON object that describes the console:

  port     its port
  scheme   http or https
  login    whether the chart can see that it has users
  missing  why it has no Service, or an empty text if it has one

The password may be in a Secret that the chart cannot read. A Service is safe in that case too,
because a broker without console users never opens the port to other machines.
*/}}
{{- define "rocketmqtt.console" -}}
{{- $config := include "rocketmqtt.config" . | fromJson }}
{{- $set := $config.effective }}
{{- $port := $set.CONSOLEPORT | default "9091" }}
{{- $login := or $set.CONSOLEPASSWORD $set.CONSOLEUSERS | empty | not }}
{{- $ports := include "rocketmqtt.ports" . | fromJson }}
{{- $used := list $ports.metrics }}
{{- range $ports.clients }}
  {{- $used = append $used .number }}
{{- end }}
{{- $missing := "" }}
{{- if eq (toString (.Values.consoleService).enabled) "false" }}
  {{- $missing = "consoleService.enabled is false" }}
{{- else if or (le (atoi $port) 0) (has $port $used) }}
  {{- $missing = "it has no port of its own; set config.consolePort to a free port" }}
{{- else if regexMatch "^((localhost|127[.0-9]+|::1)[, ]*)+$" ($set.CONSOLEADDRESS | default "") }}
  {{- $missing = "it listens only on loopback; remove config.consoleAddress" }}
{{- else if not (or $login $config.unseen) }}
  {{- $missing = "it has no login; set config.consolePassword, or config.consoleUsers to a file in filesSecret" }}
{{- end }}
{{- dict "port" $port "scheme" (empty $set.CONSOLECERTFILE | ternary "http" "https") "login" $login "missing" $missing | toJson }}
{{- end }}
