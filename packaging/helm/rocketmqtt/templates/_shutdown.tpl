{{/* rocketmqtt.seconds converts a duration such as 90s or "2 minutes", and rounds it up. */}}
{{- define "rocketmqtt.seconds" -}}
{{- $units := dict "ms" 1 "milli" 1 "s" 1000 "m" 60000 "h" 3600000 "d" 86400000 }}
{{- $unit := get $units (regexFind "ms|milli|[smhd]" (lower .)) | default 0 }}
{{- div (add (mul (regexFind "[0-9]+" . | atoi) $unit) 999) 1000 }}
{{- end }}

{{/*
rocketmqtt.shutdown returns a JSON object with these numbers of seconds:

  defaultDrain  the chart's default for drainTime, or 0 if it has none
  needed        drainTime plus stopTimeout
  grace         the pod's termination grace period

A grace period of 30 counts as the default and grows as needed, because --reuse-values passes on the
default of an older chart as if the user had set it. Any other one is kept, and limits defaultDrain.
Nothing here depends on the number of replicas, because kubectl or an autoscaler can change it.
A standalone broker does not drain, because its clients have nowhere to go.
*/}}
{{- define "rocketmqtt.shutdown" -}}
{{- $set := (include "rocketmqtt.config" . | fromJson).effective }}
{{- $grace := .Values.terminationGracePeriodSeconds | default 30 | int }}
{{- $stop := include "rocketmqtt.seconds" ($set.STOPTIMEOUT | default "") | atoi | default 6 }}
{{- /* After stopTimeout, the broker still closes its last connections and its HTTP ports. */}}
{{- $margin := 4 }}
{{- $defaultDrain := 0 }}
{{- /* The default is an environment variable, so it would override a conf file. */}}
{{- if and $set.NAMESRVADDR (not $set.DRAINTIME) (not $set.CONF) }}
  {{- $defaultDrain = 20 }}
  {{- if ne $grace 30 }}
    {{- $defaultDrain = sub $grace (add $stop $margin) | min $defaultDrain | max 0 }}
  {{- end }}
{{- end }}
{{- $drain := include "rocketmqtt.seconds" ($set.DRAINTIME | default "") | atoi | default $defaultDrain }}
{{- if eq $grace 30 }}
  {{- $grace = max $grace (add $drain $stop $margin) }}
{{- end }}
{{- dict "defaultDrain" $defaultDrain "needed" (add $drain $stop) "grace" $grace | toJson }}
{{- end }}
