package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A purge removes what the publishers under a ban with Purge have left behind: their wills, delayed
// messages and retained messages. Groups consult the bans themselves; see share.Options.IsPurged.
//
// The node that adds the ban purges at once. Every node also purges a little after it has learned
// of the ban, which includes loading it at startup. That removes what the client published there in
// the meantime, and completes a purge that a crash or an outage has interrupted.

const (
	// purgeDelay usually lets the first node finish, so that subscribers see each deletion once.
	purgeDelay = 2 * time.Second
	purgeRetry = 5 * time.Second
)

// Purged counts the messages that a purge has removed.
type Purged struct {
	Retained int `json:"retained" doc:"The number of retained messages that were cleared."`
	Delayed  int `json:"delayed" doc:"The number of delayed messages that were canceled."`
}

// purger holds the state of an Admin's purges.
type purger struct {
	turn   chan struct{} // holds a token while a purge runs
	cancel func()        // stops keepPurging
}

func (a *Admin) startPurging() {
	ctx, cancel := context.WithCancel(context.Background())
	a.purger = purger{turn: make(chan struct{}, 1), cancel: cancel}
	if a.opts.Bans != nil {
		go a.keepPurging(ctx)
	}
}

// keepPurging purges after each new ban that asks for it, and retries until it succeeds.
func (a *Admin) keepPurging(ctx context.Context) {
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.opts.Bans.PurgeAdded():
			if due == nil {
				due = time.After(purgeDelay)
			}
		case <-due:
			due = nil
			switch done, err := a.purge(ctx); {
			case ctx.Err() != nil:
			case err != nil:
				a.opts.Log.Warn("failed to purge the messages of banned clients; retrying", "err", err)
				due = time.After(purgeRetry)
			case done != Purged{}:
				a.opts.Log.Info("purged the messages of banned clients", "retained", done.Retained, "delayed", done.Delayed)
			}
		}
	}
}

// purge makes one pass for all bans, so its cost does not depend on their number.
func (a *Admin) purge(ctx context.Context) (done Purged, err error) {
	select {
	case a.purger.turn <- struct{}{}:
		defer func() { <-a.purger.turn }()
	case <-ctx.Done():
		return done, ctx.Err()
	}
	targets := a.opts.Bans.PurgeTargets()
	if len(targets) == 0 {
		return done, nil
	}
	if err := cmp.Or(a.opts.Sessions.EndPurged(ctx), a.awaitAppends()); err != nil {
		return done, err
	}
	// A will can become a delayed message, and both can become retained messages. However, a
	// failure must not keep the later steps from removing what they can.
	wills := a.purgeWills(ctx, targets)
	var delayed DelayedCancellation
	purged := func(d *store.Delayed) bool { return !d.Spent && a.opts.Bans.Purges(d.Publisher, d.User) }
	canceled := a.eachDelayedKeys(ctx, purged, func(keys []string) error { return a.cancelDelayed(ctx, keys, &delayed) })
	done.Delayed = delayed.Canceled
	done.Retained, err = a.purgeRetained(ctx, targets)
	return done, cmp.Or(err, canceled, wills)
}

// awaitAppends waits until the embedded log has applied the messages that it has accepted so far.
// On RocketMQ, every search for retained messages does that.
func (a *Admin) awaitAppends() error {
	if !a.cluster.IsStandalone() {
		return nil
	}
	end, err := a.opts.Store.Watch("#")
	if err != nil {
		return err
	}
	a.opts.Store.Unwatch("#")
	_, _, err = a.opts.Store.FindRetained("#", "", end, 1)
	return err
}

// purgeWills discards the wills that wait for their delay, which may outlast the ban.
func (a *Admin) purgeWills(ctx context.Context, targets []ban.Key) error {
	hasUser := false
	for _, key := range targets {
		if key.Kind == ban.User {
			hasUser = true
		} else if err := cmp.Or(ctx.Err(), a.opts.Sessions.DiscardPurgedWill(key.Value)); err != nil {
			return fmt.Errorf("discard the will of %.100q: %w", key.Value, err)
		}
	}
	for q := (store.ClientQuery{Limit: 1000}); hasUser; {
		clients, next, err := a.opts.Store.Clients(&q)
		for _, c := range clients {
			if err == nil && a.opts.Bans.Purges("", c.Principal) {
				err = a.opts.Sessions.DiscardPurgedWill(c.Client)
			}
		}
		err = cmp.Or(err, ctx.Err())
		if err != nil {
			return fmt.Errorf("discard the wills of banned users: %w", err)
		}
		q.After, hasUser = next, next != ""
	}
	return nil
}

// PurgeRetained clears the retained messages of the purged publishers in a store that no Admin
// manages yet.
func PurgeRetained(ctx context.Context, s Store, bans *ban.List) error {
	targets := bans.PurgeTargets()
	if len(targets) == 0 {
		return nil
	}
	a := &Admin{opts: Options{Store: s, Bans: bans}}
	_, err := a.purgeRetained(ctx, targets)
	return err
}

// purgeRetained clears the retained messages of the targets, and returns their number.
func (a *Admin) purgeRetained(ctx context.Context, targets []ban.Key) (int, error) {
	// The messages of older versions have only the hash of the client ID.
	origins := map[uint64]bool{}
	for _, key := range targets {
		if key.Kind == ban.Client {
			origins[store.OriginOf(key.Value)] = true
		}
	}
	var done clearing
	err := a.eachRetained(store.AllRetained, func(page []store.Record) error {
		if err := cmp.Or(ctx.Err(), a.addPublishers(page)); err != nil {
			return err
		}
		a.clearAll(slices.DeleteFunc(page, func(rec store.Record) bool {
			by := rec.Publisher
			return !a.opts.Bans.Purges(by.Client, by.User) && (by.Client != "" || !origins[rec.Origin])
		}), &done)
		return nil // another page may be on a RocketMQ broker that is available
	})
	if done.cleared > 0 {
		a.merger.expire()
	}
	return done.cleared, cmp.Or(err, done.err)
}
