#!/bin/sh
# Runs rocketmqtt in the background with the files in conf/, like the Java proxy's mqtt.sh.
#
#   bin/mqtt.sh start [flags of "rocketmqtt serve"]
#   bin/mqtt.sh stop | restart [flags] | status
#
# ROCKETMQ_MQTT_HOME is the directory that contains bin/ and conf/. It defaults to the parent of
# this script's directory. The log is written to logs/rocketmqtt.log in it, the process ID to
# logs/rocketmqtt.pid, and the data to data/.
#
# start returns once clients can connect, or after ROCKETMQ_MQTT_START_WAIT seconds (default 10).
# In the second case, the broker keeps waiting for RocketMQ in the background.
#
# The exit status is 0 on success, 1 on failure and 2 for invalid usage. The status command exits
# with 0 if the broker is running and with 3 if it is not.
set -u

prg=$0
while [ -h "$prg" ]; do
	link=$(readlink "$prg")
	case $link in
	/*) prg=$link ;;
	*) prg=$(dirname "$prg")/$link ;;
	esac
done
home=${ROCKETMQ_MQTT_HOME:-$(dirname "$prg")/..}
home=$(cd "$home" && pwd) || exit 1
binary=$home/bin/rocketmqtt
log=$home/logs/rocketmqtt.log
pidfile=$home/logs/rocketmqtt.pid

is_zombie() {
	if [ -r "/proc/$pid/status" ]; then
		grep -qs '^State:[[:space:]]*[ZX]' "/proc/$pid/status"
	else
		ps -p "$pid" -o stat= 2>/dev/null | grep -q '^Z'
	fi
}

# ended reports whether process $pid has exited, even if it has not been reaped yet. The kill check
# comes last, because the shell may reap the zombie while is_zombie is inspecting it.
ended() { is_zombie || ! kill -0 "$pid" 2>/dev/null; }

command_line() {
	if [ -r "/proc/$pid/cmdline" ]; then
		tr '\0' ' ' <"/proc/$pid/cmdline"
	else
		ps -p "$pid" -o args=
	fi
}

# running sets pid from the pid file and reports whether that process is our broker. After a crash,
# the process ID may have been reused by another program.
running() {
	pid=$(cat "$pidfile" 2>/dev/null) && [ -n "$pid" ] && ! ended && command_line | grep -qF "$binary serve"
}

# wait_for SECONDS COMMAND runs the command ten times per second until it succeeds or time is up.
wait_for() {
	tries=$(($1 * 10))
	shift
	while [ "$tries" -gt 0 ]; do
		"$@" && return 0
		sleep 0.1
		tries=$((tries - 1))
	done
	return 1
}

gone() { ! running; }

# logged reports whether a line that was logged since this start matches the pattern.
logged() { tail -c +"$((before + 1))" "$log" | grep -qE "$1"; }

ready() { logged 'msg=ready|"msg":"ready"'; }

# settled reports whether the broker is either ready or has exited.
settled() { ended || ready; }

start() {
	if running; then
		echo "rocketmqtt is already running, pid $pid"
		return 1
	fi
	if [ ! -x "$binary" ]; then
		echo "$binary is missing; build it with: make"
		return 1
	fi
	mkdir -p "$home/logs" && cd "$home" && : >>"$log" || return 1
	before=$(wc -c <"$log")
	nohup "$binary" serve --conf "$home/conf" "$@" >>"$log" 2>&1 </dev/null &
	pid=$!
	echo "$pid" >"$pidfile"
	wait_for "${ROCKETMQ_MQTT_START_WAIT:-10}" settled
	if ended; then
		rm -f "$pidfile"
		echo "rocketmqtt did not start; $log ends with:"
		tail -n 5 "$log"
		return 1
	fi
	if ! ready && logged 'waiting for RocketMQ'; then
		echo "rocketmqtt is running, pid $pid, but is still waiting for RocketMQ, so clients cannot connect yet. $log ends with:"
		tail -n 1 "$log"
		return 0
	fi
	echo "rocketmqtt is running, pid $pid, log $log"
}

stop() {
	if gone; then
		rm -f "$pidfile"
		echo "rocketmqtt is not running"
		return 0
	fi
	kill "$pid"
	if ! wait_for 30 gone; then
		echo "rocketmqtt did not stop; killing it"
		kill -9 "$pid"
		wait_for 5 gone || return 1
	fi
	rm -f "$pidfile"
	echo "rocketmqtt stopped"
}

action=${1:-}
[ $# -gt 0 ] && shift
case $action in
start) start "$@" ;;
stop) stop ;;
restart) stop && start "$@" ;;
status)
	if running; then
		echo "rocketmqtt is running, pid $pid"
	else
		echo "rocketmqtt is not running"
		exit 3
	fi
	;;
*)
	echo "usage: $0 start | stop | restart | status" >&2
	exit 2
	;;
esac
