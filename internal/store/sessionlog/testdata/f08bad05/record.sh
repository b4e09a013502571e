#!/bin/sh
# Writes replays.gob.gz: the logs of f08bad05's own tests of guessing, late states, forks and
# rewriting, the logs of its simulation, and digests of the states that f08bad05 derives from them.
# Usage: record.sh [-seeds N] [-out FILE]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git -C "$here/../../../../.." archive f08bad05 | tar -x -C "$work"
cd "$work/internal/store/changelog"
cp "$here/record_test.go" .
sed -i '/^func startWorld/a w.t.Cleanup(w.record)' harness_test.go
# Keep the trimmed records, so that each log can also be replayed from its start.
sed -i 's/= make(\[\]Entry, n)/= append(w.log[q], make([]Entry, n-len(w.log[q]))...)/' legacy_guess_test.go
tests=$(sed -n 's/^func \(Test[^(]*\).*/\1/p' legacy_[fglr]*_test.go record_test.go | paste -sd '|')
CGO_ENABLED=0 go test -trimpath -vet=off . -run "^($tests)\$" -out "$here/replays.gob.gz" "$@"
