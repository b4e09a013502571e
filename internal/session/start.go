package session

import (
	"cmp"
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/session/pool"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/session/will"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// New returns a Manager that serves the sessions of opts.Store. It starts the store.
func New(opts Options) (*Manager, error) {
	opts.Limits = opts.Limits.withDefaults()
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Clock == nil {
		opts.Clock = store.NewClock(opts.Now, opts.Now)
	}
	m := &Manager{clients: map[string]*Client{}, reauthorizeNow: make(chan struct{}, 1)}
	m.opts, m.stop = opts, make(chan struct{})
	m.connections.Address, m.connections.User, m.connections.MaxFailures = opts.Limits.Address, opts.Limits.User, opts.Limits.FailedLogins
	m.connections.Shares = opts.Shares
	m.stats.Dropped.Trace = m.traceDrop
	m.commands.receipts.Append, m.commands.receipts.Dropped = opts.Store.Append, &m.stats.Commands.ReceiptsDropped
	m.policies = newPolicies(&opts)
	m.suspensions.wake = make(chan struct{}, 1)
	m.eventWills = newEventWills()
	m.log = throttle.New(opts.Log, 10*time.Second, opts.Now)
	m.payloads.held, m.payloads.needs = map[store.Position]*heldPayload{}, map[*link]payloadNeed{}
	m.work = pool.New(opts.Limits.Readers)
	m.consumers.scans = make(chan struct{}, min(max(opts.Limits.Readers/4, 1), maxScans))
	m.counting = newBacklogCounting(cap(m.consumers.scans))
	if err := m.loadGroups(); err != nil {
		m.work.Close()
		return nil, err
	}
	m.delays = m.newScheduler()
	m.wills = will.NewPublisher(will.Options{
		Store: opts.Store, Log: m.log, Now: opts.Now, Grace: opts.WillGrace, Stop: m.stop, KeepWaiting: m.extendsTimeouts,
		Allowed: m.willAllowed, ApplyRetainQuota: m.applyRetainQuotaWhenDue, Append: m.appendAndTraceWill,
		BatchBytes: opts.Limits.BatchBytes,
		Discarded:  func(client string) { m.dropUnread(client, 1, store.DropNoSpace) },
	})
	m.admission = throttle.NewSemaphore(opts.Limits.PendingConnects, opts.Limits.PendingConnects*waitingPerSlot)
	opts.Store.Start(store.Events{
		Records: opts.Router.Deliver, NextSubscription: opts.Router.NextSubscription, HasLargeFanOut: opts.Router.HasLargeFanOut,
		OwnerChanged: m.ownerChanged, GroupChanged: m.groups.Changed, Orphaned: m.orphaned, Impaired: m.setImpaired,
		RetainedLate: m.sendLateRetained, WillInGrace: m.wills.WillInGrace, Readers: m.readers, Narrow: m.narrow,
		NarrowGroup: m.narrowGroup, QueueLimits: m.queueLimits, Dropped: m.dropUnread, MissedRetained: m.missedRetainedOf,
	})
	m.stopped.Go(m.tick)
	m.stopped.Go(func() { m.everyInterval(m.sweep) }) // its counts must not delay the checkpoints
	m.stopped.Go(m.publishDelayed)
	m.stopped.Go(m.searchSuspensions)
	m.stopped.Go(func() { m.everyInterval(m.retryHeldSubscriptions) })
	m.wakeSuspensionSearch()
	if opts.Authorizer != nil {
		m.stopped.Go(m.reauthorizeLoop)
	}
	if opts.RecheckTick > 0 {
		m.stopped.Go(m.recheckLoop)
	}
	if opts.Capabilities.Will {
		// Wills have their own goroutine, because they may wait for a broker that does not answer.
		m.stopped.Go(func() {
			m.watchHeldWills()
			page := ""
			m.everyInterval(func() { page = m.wills.PublishDue(page, m.stop) })
		})
	}
	return m, nil
}

// Close waits until all sessions have been stored or ctx is done, saves the progress of the groups,
// and stops all goroutines. It must be called after Disconnect, once every connection is closed.
func (m *Manager) Close(ctx context.Context) error {
	err := m.awaitClients(ctx)
	// there is no grace period in which clients could reconnect
	if m.opts.Capabilities.Will && m.opts.WillGrace == 0 {
		m.wills.PublishDue("", ctx.Done())
	}
	m.groups.AwaitHandoff(ctx)
	m.FlushReceipts(ctx)
	m.awaitEventWills(ctx)
	close(m.stop)
	return cmp.Or(m.awaitTasks(ctx), err)
}

// awaitTasks waits for the background work, and then saves the groups. It gives up shortly after
// ctx is done, because work that waits for an unavailable store ends only when the store is closed.
func (m *Manager) awaitTasks(ctx context.Context) error {
	const overtime = 250 * time.Millisecond // in case the clients have used up all of ctx
	done := make(chan struct{})
	go func() {
		defer close(done)
		m.stopped.Wait()
		m.wills.Wait()
		m.work.Close()
		m.groups.Save()
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
	select {
	case <-done:
		return nil
	case <-time.After(overtime):
		return ctx.Err()
	}
}

// awaitClients waits until every client has released its client ID, or ctx is done.
func (m *Manager) awaitClients(ctx context.Context) error {
	for {
		m.mu.Lock()
		var one *Client
		for _, c := range m.clients {
			one = c
			break
		}
		m.mu.Unlock()
		if one == nil {
			return nil
		}
		select {
		case <-one.whenGone():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// loadGroups restores the shared subscription groups from the store.
func (m *Manager) loadGroups() (err error) {
	prefetcher, _ := m.opts.Store.(store.Prefetcher)
	m.groups, err = share.Load(share.Options{
		Store: unwrappingStore{m.opts.Store}, Router: m.opts.Router, Log: m.log, Task: m.work.Func,
		Lagging: &m.stats.Lagging, Dropped: &m.stats.Dropped, Now: m.opts.Now, StoredReaders: m.storedReaders,
		Ordered: m.opts.OrderedGroups, IsPurged: m.opts.Bans.Purges, Prefetcher: prefetcher,
	})
	return err
}
