package users

import (
	"bytes"
	"maps"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
)

// Repair replaces a damaged journal with the entries that can be found in data, its content.
//
// A damaged line may have been a revocation, so a user whose name can still be read there loses its
// earlier lines too. It gets no tombstone, so RocketMQ or an export can bring back its last state.
func Repair(path string, data []byte) error {
	lines := map[string]string{}
	for line := range bytes.SplitSeq(data, []byte("\n")) {
		if e, ok := parseEntry(line); ok {
			lines[e.name()] = string(e)
			continue
		}
		delete(lines, entry(line).name())
		for field := range strings.SplitSeq(string(line), "\t") {
			// If a line feed was overwritten, the next name follows the checksum.
			if _, err := strconv.ParseInt(field, 10, 64); err != nil && len(field) > checksumSize {
				delete(lines, field[checksumSize+1:])
			}
		}
	}
	return replica.Rewrite(path, maps.Values(lines))
}
