#!/bin/sh
# Shows how the samples of version 0.5 were made, by running record_test.go in a copy of e3e72807.
# It builds on the scenario of version 0.4. The sample with a quota needs Linux and root, because it
# mounts a tmpfs in a private mount namespace.
# Usage: record.sh DIRECTORY [-program BINARY] [-run TEST]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
out=$(cd "$1" && pwd)
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git -C "$here/../../../.." archive e3e72807 | tar -x -C "$work"
mkdir "$work/tests/record"
cp "$here/record_test.go" "$work/tests/record"
cd "$work"
cp tests/migrate/testdata/51a2f37e/record_test.go tests/record/scenario_test.go
# The binary cannot reach an in-memory network, so these brokers listen on localhost instead.
sed -i 's/remotingtest\.Start(m, /remotingtest.Start(m.TB, /' internal/store/rocketmq/testkit/elastic.go
unshare --mount go test -v ./tests/record -run '^TestRecord' -out "$out" "$@"
