package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/backup"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// A restore takes the messages and sessions back in time, but not the decisions about who may
// connect. It merges the users and bans of the replaced directory into the backup's before it
// installs them. The next startup removes what the backup has of the users that were deleted.

// RestoredList describes what a restore has done to the users or the bans.
type RestoredList struct {
	replica.Carried
	File string // its name in the data directory
	// Unknown means that only the backup had the list, so later revocations are not known.
	Unknown bool
	// Damage is not nil if the replaced list could be read only in part, or not at all.
	Damage error
}

// Restore reads an archive into the data directory dir, like backup.Reader.Restore, and keeps the
// later changes of the users and bans that dir has. wall is the system clock.
func Restore(r *backup.Reader, dir string, replace bool, wall func() time.Time) (replaced string, lists []RestoredList, err error) {
	r.Lists = StoppedLists()
	r.CarryOver = func(staging string) (disowned []string, err error) {
		clocks := withClocks(dir, staging, wall)
		for _, l := range storedLists() {
			restored, err := l.carryOver(dir, staging, clocks)
			if err != nil {
				return nil, fmt.Errorf("keep the current %s: %w", l.name, err)
			}
			lists, disowned = append(lists, restored), append(disowned, restored.Disowned...)
		}
		return disowned, nil
	}
	replaced, err = r.Restore(dir, replace)
	return replaced, lists, err
}

// carryOver merges whatever can be read of the list in dir into the one in staging.
func (l storedList) carryOver(dir, staging string, list replica.Replaced) (RestoredList, error) {
	from, to := filepath.Join(dir, l.file), filepath.Join(staging, l.file)
	restored := RestoredList{File: l.file, Damage: l.format.Check(from)}
	if _, err := os.Stat(from); restored.Damage == nil && errors.Is(err, fs.ErrNotExist) {
		restored.Unknown = isVisible(to)
		return restored, nil
	}

	file := kv.OpenWindow(vfs.Default, from)
	data := file.At(0, file.Size)
	restored.Damage = cmp.Or(restored.Damage, file.Close(), file.Unreadable)

	var err error
	list.Path, list.Data, list.IsDamaged = from, data, restored.Damage != nil
	restored.Carried, err = l.carry(to, list)
	return restored, err
}

// withClocks returns the fields that both lists share. The clocks of the two stores differ if the
// system clock was set after the backup, or if the backup is too old for its age to count as
// downtime. An old password would then be valid again, or a ban would end early.
func withClocks(dir, staging string, wall func() time.Time) (list replica.Replaced) {
	clocks := sync.OnceValues(func() (replaced, restored *store.Clock) {
		// The replaced store may be damaged or missing.
		replaced, _ = local.ClockOfStopped(vfs.Default, dir, wall)
		restored, _ = local.ClockOfStopped(vfs.Default, staging, wall)
		return replaced, cmp.Or(restored, store.NewClock(wall, wall))
	})
	list.Now = func() int64 {
		_, restored := clocks()
		return restored.Now().UnixMilli()
	}
	list.MoveTime = func(storeTime, wallTime int64) int64 {
		replaced, restored := clocks()
		end := time.UnixMilli(wallTime)
		if replaced != nil {
			end = replaced.ToWall(storeTime)
		}
		return max(restored.FromWall(end), 1) // 0 would mean that there is no store time
	}
	return list
}

// finishRestore prepares a restored store for its first clients. The lists must be open.
func (n *Node) finishRestore(ctx context.Context) error {
	err := backup.AfterRestore(n.cfg.Store.DataDir, func() error {
		disowned, err := backup.Disowned(n.cfg.Store.DataDir)
		if err != nil {
			return err
		}
		sessions, delayed, err := n.embedded.RemoveStateOf(disowned)
		if err != nil {
			return err
		}
		if sessions+delayed > 0 {
			n.log.Info("removed the state of users that were deleted after the backup", "sessions", sessions, "delayed", delayed)
		}

		// The usual purge follows in a few seconds, and reports any failure. By then, the returning
		// subscribers would have received a stolen device's retained commands.
		n.bans.UseStoreClock(n.clock())
		_ = admin.PurgeRetained(ctx, n.embedded, n.bans)
		return n.embedded.NoteRollback()
	})
	if err != nil {
		return fmt.Errorf("finish the restore: %w", err)
	}
	return nil
}
