# Alerts for Prometheus (rule_files). Written by: go test ./internal/ops/metrics -update
groups:
  - name: rocketmqtt
    rules:
      - alert: RocketmqttDown
        expr: 'up{job=~".*rocketmqtt.*"} == 0'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A node does not answer."
          description: "{{ $labels.instance }}: Look whether it runs, and at the end of its log."
      - alert: RocketmqttStoreFailed
        expr: 'rocketmqtt_store_failed == 1'
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "A node can store nothing more."
          description: "{{ $labels.instance }}: Its log says why. After the cause is gone, restart it."
      - alert: RocketmqttStoreFull
        expr: 'rocketmqtt_store_full == 1'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A node refuses messages, since its disk is full."
          description: "{{ $labels.instance }}: Free space, or lower retentionTime."
      - alert: RocketmqttDiskNearlyFull
        expr: 'rocketmqtt_store_disk_free_bytes < 2 * rocketmqtt_store_disk_reserve_bytes'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of a node is nearly full. At diskReserve messages are refused."
          description: "{{ $labels.instance }}: Free space, or lower retentionTime."
      - alert: RocketmqttConnectionsNearLimit
        expr: 'rocketmqtt_connections_open > 0.9 * rocketmqtt_connections_limit'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Soon clients are refused."
          description: "{{ $labels.instance }}: Raise maxConn, and the limit on open files of the process."
      - alert: RocketmqttAcceptErrors
        expr: 'increase(rocketmqtt_accept_errors_total[10m]) > 0'
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "The system refused to accept a connection."
          description: "{{ $labels.instance }}: Raise the limit on open files of the process (LimitNOFILE)."
      - alert: RocketmqttClientIDsShared
        expr: 'increase(rocketmqtt_connections_closed_total{reason="taken_over"}[10m]) > 100'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Connections are taken over again and again."
          description: "{{ $labels.instance }}: Two clients share an id: the log names it. Give each its own."
      - alert: RocketmqttSubscribersFallBehind
        expr: 'min_over_time(rocketmqtt_catch_up_lag_offsets[3h]) > 10000 and delta(rocketmqtt_catch_up_lag_offsets[3h]) > 0'
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "A subscriber has been behind for hours, and falls back further."
          description: "{{ $labels.instance }}: rocketmqtt top names it. It acknowledges too slowly: give it a larger Receive Maximum, or share its subscription among several."
      - alert: RocketmqttMessagesMissed
        expr: 'increase(rocketmqtt_missed_offsets_total[10m]) > 0'
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "Clients were away for longer than messages are kept."
          description: "{{ $labels.instance }}: Raise retentionTime; in front of RocketMQ the brokers' fileReservedTime."
      - alert: RocketmqttRocketMQUnavailable
        expr: 'rocketmqtt_rocketmq_unavailable > 0'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "RocketMQ takes no messages."
          description: "{{ $labels.instance }}: rocketmqtt doctor says why."
      - alert: RocketmqttRocketMQBrokerFailed
        expr: 'increase(rocketmqtt_rocketmq_brokers_failed_total[10m]) > 0'
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "A broker of RocketMQ did not answer; its topics moved to another."
          description: "{{ $labels.instance }}: rocketmqtt doctor says which, and why."
      - alert: RocketmqttRocketMQLogWentBack
        expr: 'increase(rocketmqtt_rocketmq_log_went_back_total[10m]) > 0'
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "A broker of RocketMQ has lost messages that it had acknowledged."
          description: "{{ $labels.instance }}: Look at its disk, and whether it has flushDiskType=SYNC_FLUSH and a slave."
      - alert: RocketmqttRocketMQMessagesExpired
        expr: 'increase(rocketmqtt_rocketmq_expired_offsets_total[10m]) > 0'
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "RocketMQ has deleted messages before a node had read them."
          description: "{{ $labels.instance }}: Raise fileReservedTime, or give the brokers more disk."
      - alert: RocketmqttRocketMQMessagesUnreadable
        expr: 'increase(rocketmqtt_rocketmq_unreadable_messages_total[10m]) > 0'
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "There are messages in RocketMQ that cannot be read."
          description: "{{ $labels.instance }}: The log names the queue and the offset."
