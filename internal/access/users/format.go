package users

import (
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
)

// sealPrefix follows the name in a header. No entry has it, because a tombstone has no old hashes.
const sealPrefix = "\t0\t1\t0\t\tseal:"

// Format returns the format of the journal.
//
// The header is a tombstone for the user in the next line, with the seal in place of an old hash.
// The last line of a name wins, so version 0.5 neither shows nor keeps it.
func Format() replica.Format {
	return replica.Format{
		IsEntry: func(line []byte) bool {
			_, ok := parseEntry(line)
			return ok
		},
		Header: func(line, seal string) string {
			return string(fields{name: entry(line).name(), version: 1, old: []oldHash{{hash: "seal:" + seal}}}.encode())
		},
		CutSeal: cutSeal,
	}
}

func cutSeal(line string) (seal string, isHeader bool) {
	rest, isHeader := strings.CutPrefix(line, entry(line).name()+sealPrefix)
	seal, _, _ = strings.Cut(rest, "\t")
	return seal, isHeader
}

// IsInJournal reports whether the journal at path has a user. It changes nothing, so a node may be
// using the file.
func IsInJournal(path, name string) (exists bool, err error) {
	format := Format()
	format.IsEntry = func(line []byte) bool {
		e, ok := parseEntry(line)
		if ok && e.name() == name {
			exists = e.isLive()
		}
		return ok
	}
	err = format.Check(path)
	return exists, err
}
