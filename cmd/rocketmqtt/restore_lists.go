package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
)

// restoredList describes what a restore does to a list that decides who may connect.
type restoredList struct {
	name, file string
	ifOlder    string // the effect if the backup has the list
	ifMissing  string // the effect if only the replaced directory has it
	redo       string // the remedy if the previous file is gone
}

// warnAboutRestoredLists says what a restore into dir has done to the users and the bans. replaced
// is the directory with the previous files, or "".
func warnAboutRestoredLists(stderr io.Writer, dir, replaced string) {
	for _, l := range []restoredList{
		{
			name: "users", file: users.FileName,
			ifOlder:   "users revoked since then can connect again, old passwords are valid again, and newer users are gone",
			ifMissing: "the users that this broker had cannot connect, and importing a file can bring revoked users back",
			redo:      "repeat the later deletions and password changes with rocketmqtt users",
		},
		{
			name: "bans", file: node.BansFile,
			ifOlder:   "clients banned since then can connect again, and bans lifted since then apply again",
			ifMissing: "the clients that this broker had banned can connect again",
			redo:      "repeat the later changes with rocketmqtt bans",
		},
	} {
		l.warn(stderr, dir, replaced)
	}
}

func (l *restoredList) warn(stderr io.Writer, dir, replaced string) {
	var effect string
	switch {
	case l.isIn(dir):
		effect = fmt.Sprintf("the %s are back to the time of the backup: %s", l.name, l.ifOlder)
	case l.isIn(replaced):
		effect = fmt.Sprintf("the backup has no %s, so %s", l.name, l.ifMissing)
	default:
		return
	}
	remedy := l.redo
	if l.isIn(replaced) {
		remedy = fmt.Sprintf("to keep the %s from before the restore, run this before you start the broker: cp -p %q %q",
			l.name, filepath.Join(replaced, l.file), dir)
	}
	printError(stderr, fmt.Errorf("warning: %s\n%s", effect, remedy))
}

func (l *restoredList) isIn(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, l.file))
	return dir != "" && err == nil
}
