apiVersion: v2
name: rocketmqtt
description: MQTT broker that runs standalone or as a cluster on Apache RocketMQ
type: application
home: https://github.com/rocketmqtt/rocketmqtt
# "make dist" sets both fields to the release version.
version: 0.0.0
appVersion: 0.0.0
