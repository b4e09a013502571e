package admin

import (
	"context"
	"io"
)

// ErrBackupOnRocketMQ explains why a node on RocketMQ has no backup.
var ErrBackupOnRocketMQ = &Error{
	Kind: Invalid, Title: "a node on RocketMQ has nothing of its own to back up",
	Detail: "messages, sessions, retained messages, users and bans are stored in RocketMQ, and dataDir is rebuilt from there",
	Hint: "back up the RocketMQ brokers' store directories and this node's configuration; " +
		"rocketmqtt export saves the users, sessions, pending messages and retained messages to a file",
}

// Backup writes an archive of the node's data directory to w.
func (a *Admin) Backup(ctx context.Context, w io.Writer) error {
	var err error = ErrBackupOnRocketMQ
	if a.opts.Backup != nil {
		err = a.opts.Backup(w)
	}
	a.audit(ctx, "backup", about("data directory"), err)
	return err
}
