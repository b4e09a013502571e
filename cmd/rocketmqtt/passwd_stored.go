package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// warnAboutStoredUser says so if the broker stores a user with the same name, whose password the
// edit has not ended. It reads the broker's files, so that it also works while the broker is
// stopped.
func (p *passwdRun) warnAboutStoredUser() {
	from := source{Conf: cmp.Or(p.Conf, os.Getenv("ROCKETMQTT_CONF")), DataDir: p.DataDir}
	from.locate(toAsk)
	cfg, _, err := from.load()
	var isStored bool
	var order loginOrder
	if err == nil {
		order = loginOrderOf(cfg, p.path)
		isStored, err = users.IsInJournal(filepath.Join(cfg.Store.DataDir, users.FileName), p.User)
	}

	// Without the file in the configuration, the broker may have got it from its command line.
	isKnown := err == nil && order.usesFile
	var warning string
	switch {
	case isStored && p.Delete && (!isKnown || order.acceptsStored):
		warning = fmt.Sprintf("warning: %q can still log in, because the broker also stores this user\n"+
			"revoke it with rocketmqtt users delete", p.User)
	case isStored && !isKnown:
		warning = fmt.Sprintf("warning: the broker also stores the user %q, whose password decides if login lists users before file\n"+
			"rocketmqtt users show says who decides", p.User)
	case isStored && order.storedFirst != nil:
		warning = fmt.Sprintf("warning: the stored user %q decides on the listeners %s, so its password stays valid there\n"+
			"replace it with rocketmqtt users set, or revoke it with rocketmqtt users delete",
			p.User, strings.Join(order.storedFirst, ", "))
	case p.Delete && !isKnown && !p.Mosquitto:
		warning = "note: if this user was imported into the broker, it can still log in with the imported password\n" +
			"revoke a stored user with rocketmqtt users delete"
	default:
		return
	}
	printError(p.env.Stderr, errors.New(warning))
}

// loginOrder describes how a configuration combines one password file with the stored users.
type loginOrder struct {
	usesFile      bool
	acceptsStored bool
	storedFirst   []string // the listeners that have the stored users before this file, or no file
}

func loginOrderOf(c *config.Config, path string) (o loginOrder) {
	for _, l := range c.AllListeners() {
		file, stored := slices.Index(l.Methods, auth.LoginFile), slices.Index(l.Methods, auth.LoginUsers)
		usesFile := file >= 0 && isSameFile(l.PasswordFile, path)
		o.usesFile, o.acceptsStored = o.usesFile || usesFile, o.acceptsStored || stored >= 0
		if stored >= 0 && (file < 0 || (usesFile && stored < file)) {
			o.storedFirst = append(o.storedFirst, l.Name)
		}
	}
	return o
}
