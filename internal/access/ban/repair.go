package ban

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
)

// ErrDamaged is part of the error of Open for a journal that Repair can make usable.
var ErrDamaged = errors.New("correct or delete that line, or lift the damaged bans by starting once with rocketmqtt serve --repair")

// Repair replaces a damaged journal with the bans that can be found in data, its content. The
// damage may have hit a line feed, so it looks for the start of each object instead of each line.
// That cannot be inside a string, where quotes are escaped.
func Repair(path string, data []byte) error {
	const start = `{"`
	var bans []*Ban
	for part := range bytes.SplitSeq(data, []byte(start)) {
		b := new(Ban)
		if json.NewDecoder(bytes.NewReader(append([]byte(start), part...))).Decode(b) == nil && b.valid() {
			bans = append(bans, b)
		}
	}
	next := &journal{path: path + ".new"}
	if err := errors.Join(next.append(bans, true), next.close()); err != nil {
		return err
	}
	defer syncDir(path)
	return os.Rename(next.path, path)
}
