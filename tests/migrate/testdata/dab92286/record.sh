#!/bin/sh
# Shows how the samples of version 0.7 were made, by running record_test.go in a copy of dab92286.
# It builds on the scenarios of versions 0.4 to 0.6, and needs 0.6 to store a deep topic.
# Usage: [TESTBINARY=BINARY] record.sh DIRECTORY [-run TEST]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
out=$(cd "$1" && pwd)
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/06" "$work/07"
git -C "$here/../../../.." archive 5fe25d37 | tar -x -C "$work/06"
git -C "$here/../../../.." archive dab92286 | tar -x -C "$work/07"
go build -C "$work/06" -o rocketmqtt ./cmd/rocketmqtt
cd "$work/07"
mkdir tests/record
cp "$here/record_test.go" tests/record
cp tests/migrate/testdata/51a2f37e/record_test.go tests/record/scenario04_test.go
sed 's/s\.populate()/s.addFormat6(); &/' tests/migrate/testdata/e3e72807/record_test.go >tests/record/scenario05_test.go
cp tests/migrate/testdata/5fe25d37/record_test.go tests/record/scenario06_test.go
go test -v -vet=off ./tests/record -run '^TestRecord(Standalone|RocketMQ|Isolation|DeepTopic|DefaultID)$' \
	-out "$out" -earlier "$work/06/rocketmqtt" "$@"
