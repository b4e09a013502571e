#!/bin/sh
# The Java proxy keeps retained messages and wills in a second process, which this script starts.
# rocketmqtt has no such process. The script exists so that callers keep working.
echo "rocketmqtt has no meta process: nothing to ${1:-start}"
