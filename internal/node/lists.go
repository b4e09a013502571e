package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/backup"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// storedList describes a journal of package replica.
type storedList struct {
	name, file string
	format     replica.Format
	open       func(n *Node, path string) error
	of         func(n *Node) journaled // the list that open has loaded
	repair     func(path string, data []byte) error
	carry      func(path string, from replica.Replaced) (replica.Carried, error)
	loss       string // what a repair may have done
}

// journaled has the methods of replica.List that concern its file.
type journaled interface {
	Discarded() int64
	Copy(add replica.AddFile) error
	CheckJournal() error
	RewriteJournal() error
}

func storedLists() []storedList {
	return []storedList{
		{
			name: "bans", file: BansFile, format: ban.Format(), open: (*Node).openBans, repair: ban.Repair, carry: ban.Carry,
			of:   func(n *Node) journaled { return n.bans },
			loss: "bans may have been lifted or restored",
		},
		{
			name: "users", file: users.FileName, format: users.Format(), open: (*Node).openUsers, repair: users.Repair, carry: users.Carry,
			of:   func(n *Node) journaled { return n.users },
			loss: "users may be missing, and recently revoked passwords may have returned",
		},
	}
}

func (n *Node) openBans(path string) (err error) {
	n.bans, err = ban.Open(path, n.now)
	return err
}

// openLists loads the bans and the users. The data directory must be locked.
func (n *Node) openLists() error {
	for _, l := range storedLists() {
		if err := n.openList(l); err != nil {
			return fmt.Errorf("load %s: %w", l.name, err)
		}
		if size := l.of(n).Discarded(); size > 0 {
			n.log.Warn("discarding an incomplete write at the end of a list", "file", l.file, "bytes", size,
				"hint", "repeat the last change; if you edited the file, its last line lacked a line feed")
		}
	}
	n.checkLists() // a file that was moved aside outlasts a restart
	return nil
}

// openList loads a list, and repairs its journal if that is allowed.
func (n *Node) openList(l storedList) error {
	path := filepath.Join(n.cfg.Store.DataDir, l.file)
	err := l.open(n, path)
	switch onRocketMQ := n.embedded == nil; {
	case !isListDamage(err):
		return err
	case onRocketMQ && errors.Is(err, replica.ErrMissing):
		// The node is then like a new one, which admits no user until it has read all of them.
		n.log.Warn("the file of a list is missing; reading the list from RocketMQ", "file", path)
		err = replica.Remove(path)
	case n.repairMode() != local.RepairNever:
		err = n.repairList(l, path)
	case onRocketMQ:
		return fmt.Errorf("%w; if another node is running, you can also move the file away, and this node reads the list from RocketMQ",
			l.refuse(err))
	default:
		return l.refuse(err)
	}
	if err != nil {
		return err
	}
	return l.open(n, path)
}

func isListDamage(err error) bool { return errors.Is(err, replica.ErrDamaged) || kv.IsUnreadable(err) }

// refuse adds the remedies to the error of a damaged list.
func (l storedList) refuse(damage error) error {
	const remedy = "put back an intact copy of the file, or keep what is left of it by starting once with rocketmqtt serve --repair"
	if kv.IsUnreadable(damage) {
		// A node does not wait for ErrCorrupt to go away.
		return fmt.Errorf("%w: %w; %s", store.ErrCorrupt, damage, remedy)
	}
	return fmt.Errorf("%w; %s; to keep an edit of your own, delete %s.witness, and the first line if it still holds the seal",
		damage, remedy, l.file)
}

func (n *Node) repairList(l storedList, path string) error {
	file := kv.OpenWindow(vfs.Default, path)
	data := file.At(0, file.Size)
	if err := file.Close(); err != nil {
		return err
	}
	n.log.Warn("removing the damaged lines from a list", "file", path, "hint", "check the list, because "+l.loss)
	if n.embedded == nil {
		return l.repair(path, data)
	}
	n.embedded.Damage().ReportLoss(l.file, l.loss, 1)
	// Subscribers cannot drain a full disk until the node has started, so this may use the ballast.
	return n.embedded.Writer(space.Report)(file.Size, func() error { return l.repair(path, data) })
}

// checkLists rewrites the journals that have been deleted or shortened while the node is running,
// and reports the files that an operator has put in their place.
//
// Such a file is not loaded, because that would undo every change that it lacks. It stays where it
// is, so that a restart applies it, until the list has to be written and moves it aside.
func (n *Node) checkLists() {
	if !n.cfg.Store.Persistence {
		return
	}
	for _, l := range storedLists() {
		found := l.of(n).CheckJournal()
		if isListDamage(found) {
			_ = n.rewriteList(l, found) // the next call tries again
		}

		path := filepath.Join(n.cfg.Store.DataDir, l.file)
		// A file that root has copied may be unreadable.
		isReplaced := errors.Is(found, replica.ErrReplaced) || (errors.Is(found, fs.ErrPermission) && isVisible(path))
		n.reportIgnoredFile(l, path, isReplaced,
			"to apply it, make sure that the broker's user owns it, and restart the node; otherwise delete it")

		aside := path + replica.IgnoredSuffix
		n.reportIgnoredFile(l, aside, isVisible(aside), fmt.Sprintf(
			"to apply it, stop the node, rename it to %s, start the node, and repeat the later changes; otherwise delete it", l.file))
	}
}

func isVisible(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// reportIgnoredFile raises or clears the problem of a file that the list does not use.
func (n *Node) reportIgnoredFile(l storedList, path string, isIgnored bool, hint string) {
	if !isIgnored {
		n.problems.Clear(health.FileNotReloaded, path)
		return
	}
	if !n.problems.IsRaised(health.FileNotReloaded, path) {
		n.log.Warn("ignoring a list's file that was changed while the node was running", "file", path, "hint", hint)
	}
	text := fmt.Sprintf("the file of the %s was changed while the node was running, and %s is not in effect", l.name, path)
	n.problems.Raise(path, health.FileNotReloaded.New(text).WithHint(hint))
}

// rewriteList replaces a damaged journal. That loses nothing, because the list is in memory.
func (n *Node) rewriteList(l storedList, damage error) error {
	err := l.of(n).RewriteJournal()
	n.log.Warn("rewriting the damaged file of a list from memory", "why", damage, "err", err, "hint", "check the disk")
	return err
}

// runningLists returns the lists for the backup of a running node.
func (n *Node) runningLists() (all []backup.List) {
	for _, l := range storedLists() {
		all = append(all, backup.List{Files: replica.FileNames(l.file), Copy: func(_ string, add backup.AddFile) error {
			damage := l.of(n).Copy(add)
			if !isListDamage(damage) {
				return damage
			}
			if err := n.rewriteList(l, damage); err != nil {
				return fmt.Errorf("%w; rewriting it failed too (%w), so check the disk, and repeat the backup before you stop the broker",
					damage, err)
			}
			return fmt.Errorf("%w; the broker has rewritten it from memory, so check the disk and repeat the backup", damage)
		}})
	}
	return all
}

// StoppedLists returns the lists for backing up or restoring a directory that no node is using.
func StoppedLists() (all []backup.List) {
	for _, l := range storedLists() {
		all = append(all, backup.List{Files: replica.FileNames(l.file), Copy: func(dir string, add backup.AddFile) error {
			err := l.format.Copy(filepath.Join(dir, l.file), add)
			if isListDamage(err) {
				return l.refuse(err)
			}
			return err
		}})
	}
	return all
}
