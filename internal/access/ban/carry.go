package ban

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
)

// Carry merges the bans of a replaced data directory into the journal of a backup at path.
func Carry(path string, from replica.Replaced) (done replica.Carried, err error) {
	data, err := os.ReadFile(path) //nolint:gosec // it is in the operator's data directory
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return done, err
	}
	bans, replaced := readBans(data), readBans(from.Data)
	if from.IsDamaged {
		applyWitness(replaced, from.Path)
	}

	for key, b := range replaced {
		was := bans[key]
		if was != nil && was.mayOverride(b) {
			continue
		}
		switch wasBanned := was != nil && !was.Lifted; {
		case wasBanned && b.Lifted:
			done.Removed++
		case !wasBanned && !b.Lifted:
			done.Added++
		case wasBanned && b.Version != was.Version:
			done.Changed++
		}
		if b.StoreExpires != 0 {
			b.StoreExpires = from.MoveTime(b.StoreExpires, b.Expires)
		}
		bans[key] = b
	}
	return done, rewrite(path, bans)
}

// readBans returns the last entry of each key in a journal that may be damaged.
func readBans(data []byte) map[Key]*Ban {
	bans := map[Key]*Ban{}
	for line := range bytes.SplitSeq(data, []byte("\n")) {
		if b, ok := parse(line); !ok {
			maps.Copy(bans, salvage(line))
		} else if _, isHeader := cutSeal(string(line)); !isHeader {
			bans[b.Key] = b
		}
	}
	return bans
}

// mayOverride reports whether b, which is from a backup, takes the place of the replaced version.
//
// It never shortens a ban. A higher version does not prove that b is newer, because the list
// forgets ended bans, and the system clock may have been set back before the next one.
func (b *Ban) mayOverride(replaced *Ban) bool {
	lastsAsLong := !b.Lifted && (b.Expires == 0 || (replaced.Expires != 0 && b.Expires >= replaced.Expires))
	return b.Version > replaced.Version && (replaced.Lifted || lastsAsLong)
}
