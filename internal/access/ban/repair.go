package ban

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
)

// Repair replaces a damaged journal with the bans that can be found in data, its content. The
// damage may have hit a line feed, so it looks for the start of each object instead of each line.
// That cannot be inside a string, where quotes are escaped.
func Repair(path string, data []byte) error {
	const start = `{"`
	var lines []string
	for part := range bytes.SplitSeq(data, []byte(start)) {
		b := new(Ban)
		if json.NewDecoder(bytes.NewReader(append([]byte(start), part...))).Decode(b) == nil && b.valid() {
			lines = append(lines, b.encode())
		}
	}
	return replica.Rewrite(path, slices.Values(lines))
}
