package main

import (
	"fmt"
	"io"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// listWording has the texts about a restored list that decides who may connect.
type listWording struct {
	name, removed string
	revived       string // what happens if later changes are unknown
	redo          string // the remedy for that
}

func wordingOf(l *node.RestoredList) listWording {
	if l.File == users.FileName {
		return listWording{
			name: "users", removed: "deleted",
			revived: "users revoked since then can connect again, and old passwords are valid again",
			redo:    "repeat the later deletions and password changes with rocketmqtt users",
		}
	}
	return listWording{
		name: "bans", removed: "lifted",
		revived: "clients banned since then can connect again",
		redo:    "repeat the later changes with rocketmqtt bans",
	}
}

// reportRestoredList says what a restore into dir has done to the users or the bans. --quiet
// discards the output to info.
func reportRestoredList(info, stderr io.Writer, l *node.RestoredList, dir string) {
	text := wordingOf(l)
	if l.Added+l.Changed+l.Removed > 0 {
		_, _ = fmt.Fprintf(info, "kept the changes of the %s since the backup: %d added, %d changed, %d %s\n",
			text.name, l.Added, l.Changed, l.Removed, text.removed)
	}
	if len(l.Disowned) > 0 {
		_, _ = fmt.Fprintf(info, "the sessions, wills and delayed messages of deleted users are not restored (%s)\n"+
			"to undo a mistaken deletion, give the user a new password with rocketmqtt users add USER; "+
			"to get its old password and its sessions back, see docs/operate/backup.md#undo-a-mistaken-deletion\n",
			admin.SummarizeUsers(l.Disowned))
	}

	switch {
	case l.Unknown:
		printError(stderr, fmt.Errorf("warning: the directory had no %[1]s, so the %[2]s are those of the backup: %[3]s\n"+
			"if you have a later %[1]s, copy it into %[4]s and restore again with --force; otherwise %[5]s",
			l.File, text.name, text.revived, dir, text.redo))
	case l.Damage != nil:
		printError(stderr, fmt.Errorf("warning: some changes of the %[1]s since the backup may be lost: %[2]w\n"+
			"the readable ones are kept, and the other %[1]s are those of the backup; %[3]s", text.name, l.Damage, text.redo))
	}
	if len(l.Doubtful) > 0 {
		printError(stderr, fmt.Errorf("warning: a user counts as deleted if its latest change is damaged (%s)\n"+
			"if it should have access, enroll it again with rocketmqtt users add USER", admin.SummarizeUsers(l.Doubtful)))
	}
}
