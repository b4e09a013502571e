package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// After a failed write, nothing in memory is known to match the disk. The node therefore stops, and
// a new one recovers from the files as it would after a crash. Until the new node has opened the
// store, the old one keeps its HTTP ports and its socket open to say what is wrong.

const (
	diskPollInterval = time.Second
	maxReopenDelay   = 10 * time.Second
	// A node that has run for this long is no longer part of a series of failures.
	stableAfter = time.Minute
)

// isDiskError reports whether the operating system has refused a file operation, as opposed to
// files being damaged or gone.
func isDiskError(err error) bool {
	return errors.As(err, new(syscall.Errno)) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, kv.ErrFileGone) &&
		!errors.Is(err, kv.ErrDamaged) && !errors.Is(err, store.ErrCorrupt)
}

// outlives reports whether the process keeps running after the node has ended with err. A directory
// that is read-only or forbidden from the start is more likely a mistake in the configuration.
func (n *Node) outlives(err error) bool {
	if exists(n.database) { // an unfinished import gives its disk space back instead
		return false
	}
	return n.control.AwaitDisk && n.cfg.Store.Type == config.StoreEmbedded && n.cfg.Store.Persistence && isDiskError(err) &&
		((n.embedded != nil && errors.Is(err, store.ErrFailed)) || errno.IsNoSpace(err) || errno.IsIOFailure(err))
}

// reopen stops n, and returns a new node whose store is open. It returns no node if ctx ends first,
// or if waiting cannot help.
func (n *Node) reopen(ctx context.Context, cause error) (*Node, error) {
	problem := n.reportUnwritable(cause)
	n.log.Error("cannot write to the data directory; waiting for the disk", "err", cause, "hint", problem.Hint)
	_ = n.stopServing() // its writes fail for the same reason
	if n.console.server != nil && n.console.admin == nil {
		n.openSocket(ctx)
	}
	defer n.closePorts() //nolint:errcheck // the next node reports a port that is still open
	if time.Since(n.console.started) >= stableAfter {
		n.reopenDelay = 0
	}
	disk, dir := cmp.Or(n.control.Host.Disk, vfs.Default), n.cfg.Store.DataDir
	var failed error // of the last attempt
	for due := time.Now().Add(n.reopenDelay); n.pause(ctx); {
		// A new, empty store would hide that the volume is no longer mounted.
		if _, err := disk.Stat(disk.PathJoin(dir, local.LogDir)); n.embedded != nil && errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s %w: %w", dir, kv.ErrFileGone, cause)
		}
		if time.Now().Before(due) || (failed != nil && !local.IsWorthOpening(disk, dir, failed)) {
			continue
		}
		n.reopenDelay = min(2*n.reopenDelay+diskPollInterval, maxReopenDelay)
		next, began := n.successor(), time.Now()
		err := next.openStore(ctx)
		if err == nil {
			n.log.Info("the data directory is writable again; restarting the node")
			return next, nil
		}
		_ = next.stopServing() // err is the original error
		if ctx.Err() == nil && !isDiskError(err) && !errors.Is(err, local.ErrInUse) {
			return nil, err
		}
		n.reportUnwritable(err)
		due, failed = time.Now().Add(max(n.reopenDelay, time.Since(began))), err
	}
	return nil, nil
}

// pause waits until the disk is checked again, and returns false if ctx has ended.
func (n *Node) pause(ctx context.Context) bool {
	if n.control.Watchdog != nil {
		n.control.Watchdog()
	}
	select {
	case <-ctx.Done():
	case next := <-n.control.Reload:
		n.reloaded.Store(next)
		if n.started.Load() {
			n.control.ready(n) // a service manager waits for the end of the reload
		}
	case <-time.After(min(diskPollInterval, cmp.Or(n.control.WatchdogInterval, diskPollInterval))):
	}
	return ctx.Err() == nil
}

// successor returns a node with the latest configuration, but with the same store.
func (n *Node) successor() *Node {
	next := newNode(n.latestConfig().Succeeding(n.cfg), n.log, n.control)
	next.reopenDelay = n.reopenDelay
	if n.embedded != nil {
		// The flags accept the loss that the operator knew about, and no later one.
		next.control.RebuildView, next.control.Repair = false, false
	}
	return next
}

func (n *Node) reportUnwritable(cause error) health.Problem {
	remedy := "check the disk and the kernel log"
	if errno.IsNoSpace(cause) {
		remedy = "free space on the disk, delete snapshots of it, or raise its quota"
	}
	if errno.IsCorrupt(cause) {
		remedy = kv.AdviseFsck
	}
	if number, ok := errors.AsType[syscall.Errno](cause); ok && !errors.Is(cause, local.ErrInUse) {
		cause = number // the log has the details
	}
	p := health.StoreFailed.New(fmt.Sprintf("cannot write to %s: %v", n.cfg.Store.DataDir, cause))
	p.Hint, p.Critical = remedy+"; the broker then resumes by itself", true
	n.unwritable.Store(&health.Error{Problem: p, Err: store.ErrFailed})
	return p
}
