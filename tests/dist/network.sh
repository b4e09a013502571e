# Helper functions for the tests that follow docs/start/secure.md. They need a network namespace of
# their own, and the path of that page in $page.

broker_address=192.168.1.20

# add_device_network gives this machine the page's address, and connects it to a second network
# namespace.
add_device_network() {
	unshare --net sleep infinity &
	device_namespace=$!
	is_separate() { [ "$(readlink "/proc/$device_namespace/ns/net")" != "$(readlink /proc/self/ns/net)" ]; }
	await 30 is_separate
	ip link add lan type veth peer name lan netns "$device_namespace"
	ip address add "$broker_address/24" dev lan
	ip link set lan up
	on_device ip address add 192.168.1.77/24 dev lan
	on_device ip link set lan up
}

on_device() { nsenter --net --target "$device_namespace" "$@"; }

# block NAME prints the commands that follow the marker <!-- NAME --> on the page.
block() {
	awk -v marker="<!-- $1 -->" '$0 == marker { found = 1; next } found && /^```/ { if (inside) exit; inside = 1; next } inside' "$page" |
		grep '' || fail "the page has no block $1"
}

# follow NAME runs such a block. The tests already run as root.
follow() {
	local commands
	commands=$(block "$1")
	bash -euo pipefail -c 'sudo() { "$@"; }'$'\n'"$commands" </dev/null
}

# printed FILE N FIELD prints the value of the Nth row with that name in the output of init.
printed() { awk -v n="$2" -v field="$3" '$1 == field && ++seen == n { print $2 }' "$1"; }

# publishes USER PASSWORD TOPIC [OPTIONS...] reports whether the device gets a message accepted.
publishes() {
	local out
	out=$(on_device timeout 30 mosquitto_pub -h "$broker_address" -p 8883 --cafile ca.crt -V 5 -q 1 -u "$1" -P "$2" -t "$3" -m on "${@:4}" 2>&1) &&
		[ -z "$out" ] # mosquitto_pub only warns about a refused message
}
