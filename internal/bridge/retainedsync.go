package bridge

import (
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// retainedSync keeps the retained messages of the two brokers equal. It describes each event to the
// mirror, which decides, and it executes the decisions. The relay calls it as follows:
//
//   - For the event loop: start, advance, tick and setLimits. It passes what arrives on
//     recalledValues to handleRecalled.
//   - For a connection: connected, subscribed, probeAcknowledged and disconnected. It chooses the
//     first subscriptions with isStale, hasUnreleasedChange and requestSnapshot.
//   - For an incoming change: incoming, and after a failure dropped or notStored.
//   - For an outgoing change: outgoing, then resolveCrossing and waitsForSnapshot before it is
//     sent, then accepted, lost or refused, and finally endChange.
//   - For one that takes another way: skipped, reordered, refillCopy and beginChange.
type retainedSync struct {
	syncEnv
	config  *Config
	out, in routes

	*syncState
	importedEnds []store.Position // the end of the imported backlog, if there is one
	// counts the messages in the outbox by their change, including those that are set aside
	changes map[string]int
	conn    connection // the current or last one
	resync  resync
	recall  recall
}

// syncEnv is everything outside of itself that a retainedSync uses.
type syncEnv struct {
	*clock
	log     *throttle.Logger
	store   retainedStore
	session localSession
	outbox  syncOutbox
	link    syncLink
	// takeLocal moves the session's deliveries to the outbox, and reports the events that this
	// causes. Only findChanges calls it, so that no change is overlooked between the two.
	takeLocal func()
}

// retainedStore holds the local retained messages; see session.Consumer.
type retainedStore interface {
	Retained(name string) (*store.Record, error)
	FindRetained(filter, after string) (recs []store.Record, next string, err error)
	IsIncoming(rec *store.Record) bool

	Admit(p *mqtt.Publish, name string) *mqtt.Error
	RecoverRetained(p *mqtt.Publish, name string) error
	RestoreRetained(m *store.Message) error
	ClearRetained(name string) *mqtt.Error
}

// localSession knows the bridge's backlog and its share of memory; see session.Consumer.
type localSession interface {
	State() (session.State, bool)
	Position(id uint16) store.Position
	HasUnsentRetained(name string, from []store.Position) (bool, error)
	HoldsQoS0(name string) bool

	Share() int
	Fill(d *session.Delivery, rec *store.Record)
	Unload(d *session.Delivery)
}

// syncOutbox lets a retainedSync inspect the outgoing messages and add copies. Only the relay
// sends and removes messages.
type syncOutbox interface {
	contents() contents
	sizeOfCopies() int
	add(m *message, now time.Time)
}

// syncLink is the connection to the remote broker; see link. Only status may be called while there
// is none.
type syncLink interface {
	status() linkStatus
	findExchange(id uint16) (open, received bool)
	calmAt() time.Time

	subscribeAll()
	probe(source string)
	endProbe(source string)
	startRecall(ctx context.Context, filters []string) *recallAttempt

	// If one of these returns false, it arranges for a test, after which advance runs again.
	wasCalm(t time.Time) bool
	wasQuietWithoutMarker() bool
	hasDrained(since time.Time) bool
	hasSentSnapshot(lastSign time.Time) bool
	hasSentRetained(lastSign time.Time, gap time.Duration) bool
}

func newRetainedSync(c *Config, stored *syncState, env syncEnv) *retainedSync {
	s := &retainedSync{syncEnv: env, config: c, syncState: stored, changes: map[string]int{}}
	s.out, s.in = routesOf(c.Rules)
	return s
}

// setLimits sets the sizes of the mirror's tables.
func (s *retainedSync) setLimits(topics, needs int) {
	s.mirror.Limits = mirror.Limits{Topics: topics, Needs: needs}
}
