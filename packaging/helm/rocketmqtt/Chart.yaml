apiVersion: v2
name: rocketmqtt
description: MQTT broker that runs standalone or as a cluster on Apache RocketMQ
type: application
# "make dist" replaces both placeholders with the output of packaging/version.
version: 0.0.0
appVersion: 0.0.0
