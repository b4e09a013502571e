# Helper functions for the tests in this directory, which source this file from bash.
set -euo pipefail

fail() { echo "FAILED: $*" >&2; exit 1; }

# await SECONDS COMMAND... retries the command until it succeeds, and fails after SECONDS.
await() {
	local until=$((SECONDS + $1))
	shift
	until "$@" >/dev/null 2>&1; do
		[ $SECONDS -lt $until ] || fail "timed out waiting for: $*"
		sleep 0.1
	done
}

# answers PATH reports whether a GET request for PATH on the broker's metrics port succeeds.
answers() { python3 -c 'import sys, urllib.request; urllib.request.urlopen("http://127.0.0.1:9090" + sys.argv[1], timeout=5)' "$1"; }

# password CLIENT prints the signature password of that client ID for the secret key s3cret.
password() { printf %s "$1" | openssl dgst -sha1 -hmac s3cret -binary | base64; }

# as CLIENT COMMAND... runs mosquitto_pub or mosquitto_sub at QoS 1 with that client's credentials.
as() {
	local id=$1 program=$2
	shift 2
	timeout 30 "$program" -i "$id" -u fleet -P "$(password "$id")" -q 1 "$@"
}
