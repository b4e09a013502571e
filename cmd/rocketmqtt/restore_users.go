package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
)

// warnAboutRestoredUsers says what a restore into dir has done to the users. replaced is the
// directory with the previous files, or "".
func warnAboutRestoredUsers(stderr io.Writer, dir, replaced string) {
	hasUsers := func(dir string) bool {
		_, err := os.Stat(filepath.Join(dir, users.FileName))
		return dir != "" && err == nil
	}
	effect := "the users are back to the time of the backup: users revoked since then can connect again, " +
		"old passwords are valid again, and newer users are gone"
	remedy := "repeat the later deletions and password changes with rocketmqtt users"
	switch {
	case hasUsers(dir):
	case hasUsers(replaced):
		effect = "the backup has no users, so the users that this broker had cannot connect, " +
			"and importing a file can bring revoked users back"
	default:
		return
	}
	if hasUsers(replaced) {
		remedy = fmt.Sprintf("to keep the users from before the restore, run this before you start the broker: cp -p %q %q",
			filepath.Join(replaced, users.FileName), dir)
	}
	printError(stderr, fmt.Errorf("warning: %s\n%s", effect, remedy))
}
