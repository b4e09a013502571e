#!/bin/sh
# Shows how the samples of version 0.6 were made, by running record_test.go in a copy of 5fe25d37.
# It builds on the scenarios of versions 0.4 and 0.5, and waits 11 minutes for a compaction.
# Usage: [TESTBINARY=BINARY] record.sh DIRECTORY [-run TEST]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
out=$(cd "$1" && pwd)
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git -C "$here/../../../.." archive 5fe25d37 | tar -x -C "$work"
mkdir "$work/tests/record"
cp "$here/record_test.go" "$work/tests/record"
cd "$work"
cp tests/migrate/testdata/51a2f37e/record_test.go tests/record/scenario04_test.go
sed 's/s\.populate()/s.addFormat6(); &/' tests/migrate/testdata/e3e72807/record_test.go >tests/record/scenario05_test.go
go test -v -vet=off -timeout 20m ./tests/record -run '^TestRecord(Standalone|RocketMQ|Repair|Stopped|Compaction)$' -out "$out" "$@"
