#!/bin/sh
# Restarts a running broker with the new version, unless that version would refuse the
# configuration. The restart does not block the installation, because the broker may have to wait
# for RocketMQ.
set -e
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
case $(systemctl show --property=ActiveState --value rocketmqtt) in
inactive | failed) exit 0 ;;
esac

# check takes the flags and variables from the unit, if the shell has no variables of its own, and
# the working directory has no broker.
cd /usr/share/rocketmqtt
if ! env -i /usr/bin/rocketmqtt check >/dev/null; then
	echo "rocketmqtt was not restarted, and its previous version is still running." >&2
	echo "Correct the configuration until 'rocketmqtt check' passes, and run 'systemctl restart rocketmqtt'." >&2
	echo "With a deb package, run 'dpkg --configure rocketmqtt' instead, which also completes the installation." >&2
	exit 1
fi
systemctl --no-block try-restart rocketmqtt
