// Package renewal keeps the backlogs of offline sessions past RocketMQ's retention.
//
// One node of a cluster examines all sessions several times per retention period. If the position
// of an offline session is halfway to its deletion, the node renews the session. It stores the
// pending messages again as carriers (package carrier), and then moves the session to those
// carriers and to the end of the log, in a single record. Any other backlog of that age becomes a
// problem. docs/design/import.md describes the design.
package renewal

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	tick = time.Second

	// A backlog is old after half of the retention period, so a round finds it by 5/8 of the
	// period, and has given up on it by 3/4.
	roundsPerPeriod = 8

	// What a round has not renewed is examined again after retryInterval. So that this stays cheap,
	// the pause is also at least retryPause times as long as the previous retry took.
	retryInterval = time.Minute
	retryPause    = 20
)

// Limits bound the cost of renewals. Sizes are in bytes.
type Limits struct {
	Messages, Bytes int   // of one session
	Volume          int64 // of the carriers that all sessions refer to
	Rate            int   // per second; see recordCost and sessionCost
}

// DefaultLimits returns the limits of a node.
func DefaultLimits() Limits {
	return Limits{Messages: 10_000, Bytes: 16 << 20, Volume: 4 << 30, Rate: 4 << 20}
}

// Store is the log on RocketMQ; see rocketmq.Store.
type Store interface {
	store.Log
	CheckIntact(store.Position) error
}

// SessionLog is this node's view of the sessions of a cluster; see sessionlog.Core.
type SessionLog interface {
	ChosenFor(store.Feature) bool
	CheckComplete() error
	EachSession(visit func(*store.Session) error) error
	GroupFilters() ([]string, error)
	WholeShare(filter string) (*store.Share, error)
	Revision(client string) (uint64, error)
	Load(client string) (*store.Session, error)
	ChangeOffline(ctx context.Context, client string, revision uint64, changes []store.Change) error
}

// Options configures a Renewer. All fields are required.
type Options struct {
	Store      Store
	SessionLog SessionLog
	Sessions   *session.Manager
	Retention  func() time.Duration // how long the brokers currently keep a message
	Limits     Limits
	Log        *slog.Logger
}

// Renewer renews the sessions of a cluster while this node is chosen to do so.
type Renewer struct {
	opts     Options
	log      *throttle.Logger
	limiter  *rate.Limiter
	problems atomic.Pointer[[]health.Problem]

	// Only Run uses the remaining fields.
	risks  map[recipient]risk
	volume volume
}

// New returns a Renewer, which does nothing until Run is called.
func New(o Options) *Renewer {
	return &Renewer{
		opts: o, log: throttle.New(o.Log, 10*time.Second, time.Now), limiter: rate.NewLimiter(rate.Limit(o.Limits.Rate), o.Limits.Rate),
	}
}

// Problems lists the backlogs that RocketMQ is going to delete.
func (r *Renewer) Problems() []health.Problem {
	if all := r.problems.Load(); all != nil {
		return slices.Clone(*all)
	}
	return nil
}

// Run does the work until ctx is done. A write that is waiting for RocketMQ can delay its return
// until the store is closed.
func (r *Renewer) Run(ctx context.Context) {
	var lastRound time.Time // of the last round that has seen all sessions
	var pause time.Duration
	for lastWork := time.Now(); syncutil.Sleep(ctx, tick); {
		if !r.opts.SessionLog.ChosenFor(store.FeatureRenewals) {
			r.risks, lastRound, pause = nil, time.Time{}, 0
			r.problems.Store(nil)
			continue
		}

		// Store time also passes while the machine is suspended.
		retention, now := r.opts.Retention(), r.opts.Sessions.Now()
		interval := retention / roundsPerPeriod
		isDue := now.Sub(lastRound).Abs() >= interval
		hasPaused := time.Since(lastWork) >= min(max(retryInterval, pause), interval/2)
		if !hasPaused || (!isDue && len(r.risks) == 0) {
			continue
		}

		began, ro := time.Now(), r.newRound(retention, now)
		limited, cancel := context.WithTimeout(ctx, max(interval, retryInterval))
		if isDue && ro.examineAll(limited) {
			lastRound, began = now, time.Now()
		} else if !isDue {
			ro.examine(limited, slices.Collect(maps.Keys(r.risks)))
		}
		cancel()
		if ctx.Err() == nil {
			ro.finish()
		}
		lastWork, pause = time.Now(), retryPause*time.Since(began)
	}
}
