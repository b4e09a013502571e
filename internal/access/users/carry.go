package users

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
)

// Carry merges the users of a replaced data directory into the journal of a backup at path. The
// newer version of each name wins, as between the nodes of a cluster.
func Carry(path string, from replica.Replaced) (done replica.Carried, err error) {
	data, err := os.ReadFile(path) //nolint:gosec // it is in the operator's data directory
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return done, err
	}
	backedUp, _ := readEntries(data)
	merged := maps.Clone(backedUp)

	replaced, invalid := readEntries(from.Data)
	for name, e := range replaced {
		if e.fields().compare(merged[name].fields()) >= 0 {
			merged[name] = e.withTimes(from.MoveTime)
		}
	}
	if from.IsDamaged {
		applyWitness(merged, from)
		done.Doubtful = deleteDoubtful(merged, invalid)
	}

	for name, e := range merged {
		was, is := backedUp[name].fields(), e.fields()
		countChange(&done, was, is)
		// All messages in the backup precede a later holder, whatever the two clocks say.
		if is.recreated.store != 0 && is.recreated != was.recreated {
			is.recreated.store = from.Now()
			merged[name] = is.encode()
		}
	}
	slices.Sort(done.Disowned)
	return done, Format().Rewrite(path, func(yield func(string) bool) {
		for _, e := range merged {
			if !yield(string(e)) {
				return
			}
		}
	})
}

// readEntries returns the last entry of each name in a journal, and its invalid lines.
func readEntries(data []byte) (entries map[string]entry, invalid []string) {
	entries = map[string]entry{}
	for line := range bytes.SplitSeq(data, []byte("\n")) {
		if e, ok := parseEntry(line); !ok {
			invalid = append(invalid, string(line))
		} else if _, isHeader := cutSeal(string(e)); !isHeader {
			entries[e.name()] = e
		}
	}
	return entries, invalid
}

func (e entry) withTimes(move func(storeTime, wall int64) int64) entry {
	f := e.fields()
	if len(f.old) == 0 {
		return e
	}
	for i, o := range f.old {
		if o.storeUntil != 0 {
			f.old[i].storeUntil = move(o.storeUntil, o.until)
		}
	}
	return f.encode()
}

// applyWitness adds the deletions and rotations of which only the witness has a copy.
func applyWitness(entries map[string]entry, from replica.Replaced) {
	for line := range bytes.SplitSeq(replica.Witnessed(from.Path), []byte("\n")) {
		if e, ok := parseEntry(line); ok && e.mayReplaceFromWitness(entries[e.name()]) {
			entries[e.name()] = e.withTimes(from.MoveTime)
		}
	}
}

// deleteDoubtful deletes the users for which an invalid line still shows a later version, because
// that change has probably ended their passwords. It returns their names.
func deleteDoubtful(entries map[string]entry, invalid []string) (names []string) {
	// If a line feed was overwritten, the next line follows the checksum and one more byte.
	joint := regexp.MustCompile(`\t[0-9a-f]{8}[^\t0-9]`)
	for _, line := range invalid {
		for _, part := range joint.Split(line, -1) {
			known := entries[entry(part).name()]
			if !known.isLive() || strings.Contains(line, string(known[len(known)-checksumSize:])) {
				continue // the damage has hit the known version itself
			}
			f, damaged := known.fields(), entry(part+strings.Repeat("\t", checksumSize)).fields()
			if damaged.revoked > f.revoked || damaged.version > f.version {
				entries[f.name], names = known.tombstone(f.name, f.version), append(names, f.name)
			}
		}
	}
	return names
}

// countChange compares a user in the backup with its merged version.
func countChange(done *replica.Carried, was, is fields) {
	wasLive, isLive := was.hash != "", is.hash != ""
	switch {
	case wasLive && !isLive:
		done.Removed++
	case !wasLive && isLive:
		done.Added++
	case isLive && is.compare(was) != 0:
		done.Changed++
	}
	if is.revoked > was.revoked || (was.revoked > 0 && !wasLive && isLive) {
		done.Disowned = append(done.Disowned, is.name)
	}
}
