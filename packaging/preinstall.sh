#!/bin/sh
# Creates the broker's system user, and the group that owns the configuration files.
set -e
getent passwd rocketmqtt >/dev/null ||
	useradd --system --user-group --home-dir /var/lib/rocketmqtt --no-create-home --shell /usr/sbin/nologin rocketmqtt
