#!/bin/sh
# Stops the broker when the package is removed, but not when it is upgraded. On removal, $1 is
# "remove" for deb and 0 for rpm. The data directory is kept.
set -e
if [ -d /run/systemd/system ] && { [ "$1" = remove ] || [ "$1" = 0 ]; }; then
	systemctl disable --now rocketmqtt
fi
