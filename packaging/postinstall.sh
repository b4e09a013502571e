#!/bin/sh
# Restarts a running broker with the new version. The restart does not block the installation,
# because the broker may have to wait for RocketMQ.
set -e
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	systemctl --no-block try-restart rocketmqtt
fi
