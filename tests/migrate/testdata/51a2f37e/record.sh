#!/bin/sh
# Shows how the samples of version 0.4 were made, by running record_test.go in a copy of 51a2f37e.
# Usage: record.sh DIRECTORY [-program BINARY]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
out=$(cd "$1" && pwd)
shift
root=$here/../../../..
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git -C "$root" archive 51a2f37e | tar -x -C "$work"
cp "$root/internal/store/rocketmq/testkit/dump.go" "$work/internal/store/rocketmq/testkit"
mkdir "$work/tests/record"
cp "$here/record_test.go" "$work/tests/record"
cd "$work"
go test -v ./tests/record -out "$out" "$@"
