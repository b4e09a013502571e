package renewal

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	workers = 16

	// A backlog is held in memory while it is copied. Those above smallBytes are therefore copied
	// one at a time. They also come last, and get only half of the volume, so that a few
	// subscribers of busy topics cannot displace the commands of a fleet.
	smallBytes = 256 << 10

	// A broker with ASYNC_FLUSH writes to its disk at least every 10 s. Until then, a power loss
	// would take the carriers, so sessions keep the originals for settleTime. A batch shares a
	// wait.
	settleTime = 12 * time.Second
	batchSize  = 5000
)

// recipient is a session, or a shared subscription group.
type recipient struct {
	name    string
	isGroup bool
}

// round examines recipients once, with a fixed idea of what is old.
type round struct {
	*Renewer
	retention time.Duration
	now       time.Time
	ages      *ages

	sessions, messages, bytes atomic.Int64 // what has been renewed

	mu    sync.Mutex
	found map[recipient]risk
}

func (r *Renewer) newRound(retention time.Duration, now time.Time) *round {
	return &round{
		Renewer: r, retention: retention, now: now, ages: newAges(r.opts.Store, now.Add(-retention/2)), found: map[recipient]risk{},
	}
}

// examineAll examines the recipients that this node knows, and reports whether there are no others.
func (ro *round) examineAll(ctx context.Context) (isComplete bool) {
	log := ro.opts.SessionLog
	incomplete := log.CheckComplete()

	var all []recipient
	groups, err := log.GroupFilters()
	for _, name := range groups {
		all = append(all, recipient{name: name, isGroup: true})
	}
	var used int64
	err = errors.Join(err, incomplete, log.EachSession(func(s *store.Session) error {
		if s.Expiry != 0 && !s.Kind().IsHidden() {
			all, used = append(all, recipient{name: s.Client}), used+volumeOf(s)
		}
		return nil
	}), log.CheckComplete())

	// The new round decides afresh, because an expired message or a removed session makes room.
	for name, earlier := range ro.risks {
		ro.risks[name] = risk{deletedAt: earlier.deletedAt, since: earlier.since}
	}
	ro.volume.used.Store(used)
	ro.examine(ctx, all)
	return err == nil
}

// examine renews the recipients that need it, and notes those that stay at risk.
func (ro *round) examine(ctx context.Context, all []recipient) {
	limits := ro.opts.Limits
	small := limits
	small.Bytes = min(smallBytes, limits.Bytes)
	large := ro.renew(ctx, all, small, workers)

	limits.Volume /= 2
	for _, name := range ro.renew(ctx, large, limits, 1) {
		ro.noteRisk(ctx, name, errTooLarge)
	}
}

// renew is examine for the backlogs within the given limits. It returns the others.
func (ro *round) renew(ctx context.Context, all []recipient, limits Limits, concurrency int) (larger []recipient) {
	for names := range slices.Chunk(all, batchSize) {
		b := ro.newBatch(limits)
		copies, errs := make([]*backlogCopy, len(names)), make([]error, len(names))
		forEach(len(names), concurrency, func(i int) { copies[i], errs[i] = b.copyIfOld(ctx, names[i]) })

		if b.count.Load() > 0 {
			syncutil.Sleep(ctx, min(settleTime, ro.retention/32))
		}
		forEach(len(names), workers, func(i int) {
			if copies[i] != nil {
				errs[i] = ro.commit(ctx, copies[i])
			}
			if errs[i] != nil && !errors.Is(errs[i], errTooLarge) {
				ro.noteRisk(ctx, names[i], errs[i])
			}
		})

		for i, name := range names {
			if errors.Is(errs[i], errTooLarge) {
				larger = append(larger, name)
			}
		}
	}
	return larger
}

func forEach(n, concurrency int, do func(i int)) {
	var next atomic.Int64
	var running sync.WaitGroup
	for range min(n, concurrency) {
		running.Go(func() {
			for i := next.Add(1); i <= int64(n); i = next.Add(1) {
				do(int(i - 1))
			}
		})
	}
	running.Wait()
}

// open returns the backlog of a stored session. The caller must close it.
func (ro *round) open(s *store.Session) (*session.Missed, error) {
	return session.MissedAtMost(ro.ages, ro.opts.Sessions.Stored(s))
}

// finish publishes the results of the round.
func (ro *round) finish() {
	if n := ro.sessions.Load(); n > 0 {
		ro.opts.Log.Info("renewed offline sessions before RocketMQ deletes their messages",
			"sessions", n, "messages", ro.messages.Load(), "bytes", ro.bytes.Load())
	}
	ro.risks = ro.found
	ro.problems.Store(new(ro.describeRisks()))
}
