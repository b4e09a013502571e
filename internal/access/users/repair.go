package users

import (
	"bytes"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
)

// Repair replaces a damaged journal with the entries that can be found in data, its content.
//
// A damaged line may have been a revocation, so a user whose name can still be read there loses its
// earlier lines too. It gets no tombstone, so RocketMQ or an export can bring back its last state.
// The journal's witness supplies the deletions and rotations of which nothing is left.
func Repair(path string, data []byte) error {
	lines := map[string]string{}
	for line := range bytes.SplitSeq(data, []byte("\n")) {
		if e, ok := parseEntry(line); ok {
			if _, isHeader := cutSeal(string(e)); !isHeader {
				lines[e.name()] = string(e)
			}
			continue
		}

		delete(lines, entry(line).name())
		for field := range strings.SplitSeq(string(line), "\t") {
			// If a line feed was overwritten, the next name follows the checksum. The last digits
			// of a time are not such a name, although a user may be called that.
			_, err := strconv.ParseInt(field, 10, 64)
			isNumber := err == nil
			if !isNumber && len(field) > checksumSize {
				delete(lines, field[checksumSize+1:])
			}
		}
	}

	for line := range bytes.SplitSeq(replica.Witnessed(path), []byte("\n")) {
		if e, ok := parseEntry(line); ok && e.mayReplaceFromWitness(entry(lines[e.name()])) {
			lines[e.name()] = string(e)
		}
	}
	return Format().Rewrite(path, slices.Values(slices.Sorted(maps.Values(lines))))
}

// mayReplaceFromWitness reports whether e, which is from a witness, takes the place of old. The
// witness may lack a later deletion, so it must not bring a user back.
func (e entry) mayReplaceFromWitness(old entry) bool {
	revives := e.isLive() && !old.isLive()
	return e.compare(old) > 0 && !revives
}
