#!/bin/sh
# Shows how the samples of version 0.8 were made, by running record_test.go in a copy of 4e0bdac2.
# It builds on the scenarios of versions 0.4 to 0.6, and needs root for a host name of its own.
# Usage: [TESTBINARY=BINARY] record.sh DIRECTORY [-run TEST]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
out=$(cd "$1" && pwd)
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git -C "$here/../../../.." archive 4e0bdac2 | tar -x -C "$work"
cd "$work"
mkdir tests/record
cp "$here/record_test.go" tests/record
sed 's/"orderedGroups=workers",/& "lenientMqtt=true",/' tests/migrate/testdata/51a2f37e/record_test.go >tests/record/scenario04_test.go
sed -e 's/s\.populate()/s.addFormat6(); s.leaveCopies("early"); &/' -e 's/s\.addTail()/s.leaveCopies("late"); &/' \
	tests/migrate/testdata/e3e72807/record_test.go >tests/record/scenario05_test.go
cp tests/migrate/testdata/5fe25d37/record_test.go tests/record/scenario06_test.go
unshare --uts sh -c 'hostname gateway && exec "$@"' - \
	go test -v -vet=off ./tests/record -run '^TestRecord(Standalone|RocketMQ|DefaultID)$' -out "$out" "$@"
