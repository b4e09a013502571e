package ban

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
)

// Repair replaces a damaged journal with the bans that can be found in data, its content, and in
// its witness.
func Repair(path string, data []byte) error {
	bans := salvage(data)
	applyWitness(bans, path)
	return rewrite(path, bans)
}

// applyWitness adds the bans of which only the witness of the journal at path has a copy.
func applyWitness(bans map[Key]*Ban, path string) {
	for key, b := range salvage(replica.Witnessed(path)) {
		if old := bans[key]; !b.Lifted && (old == nil || b.compare(old) > 0) {
			bans[key] = b
		}
	}
}

func rewrite(path string, bans map[Key]*Ban) error {
	var lines []string
	for _, b := range bans {
		lines = append(lines, b.encode())
	}
	return Format().Rewrite(path, slices.Values(lines))
}

// salvage returns the last entry of each key. The damage may have hit a line feed, so it looks for
// the start of each object instead of each line. That cannot be inside a string, where quotes are
// escaped.
func salvage(data []byte) map[Key]*Ban {
	const start = `{"`
	bans := map[Key]*Ban{}
	for part := range bytes.SplitSeq(data, []byte(start)) {
		b, object := new(Ban), append([]byte(start), part...)
		_, isHeader := cutSeal(string(bytes.TrimSpace(object)))
		if !isHeader && json.NewDecoder(bytes.NewReader(object)).Decode(b) == nil && b.valid() {
			bans[b.Key] = b
		}
	}
	return bans
}
