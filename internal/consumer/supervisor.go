package consumer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// attachInterval is the average time between two attempts to get a consumer's session.
	attachInterval = time.Second
	// reattachDelay applies instead if a session that was working has ended. It is short because
	// QoS 0 messages do not wait, but lets the operator's command that ended the session take it.
	reattachDelay = 10 * time.Millisecond
)

// Attachment is a consumer's session for as long as this node has it.
type Attachment struct {
	*Monitor
	Session  *session.Consumer
	Options  *Options
	Discards chan DiscardRequest
}

// DiscardRequest is a call of Set.Discard. The consumer must send the result to Count.
type DiscardRequest struct {
	Filter string
	Count  chan int
}

// Tick does the periodic work, and reports whether the consumer is lagging. oldest is when its
// oldest message in memory arrived, or the zero time.
func (a *Attachment) Tick(now, oldest time.Time) (lagging bool) {
	a.Session.Tick()
	if a.isStuck() && a.Session.IsOverdrawn() { // the others free their memory by themselves
		a.Session.Stop(errors.New("memory is short, so its messages wait in the log"))
	}
	return a.noteLag(now, oldest)
}

// supervisor runs one consumer whenever this node can get its session.
type supervisor struct {
	*Monitor
	spec     Spec
	opts     *Options
	running  context.Context
	cancel   context.CancelFunc
	withdraw func()
	tried    chan struct{} // closed after the first attempt to attach
	firstErr error         // of that attempt
	stopped  chan struct{}
	limitUse atomic.Pointer[limitUse] // nil unless the consumer is waiting and has limits
}

// newSupervisor returns a supervisor whose run method must be called.
func (s *Set) newSupervisor(ctx context.Context, spec Spec, n *Counters) *supervisor {
	m := &Monitor{about: spec.Describe(), Counters: n, Log: throttle.New(s.opts.Log, 10*time.Second, time.Now)}
	m.about.Holdup = m.holdup
	m.condition = Condition{ClientID: m.about.ClientID, state: Connecting, since: time.Now(), address: m.about.Address}
	sv := &supervisor{
		Monitor: m, spec: spec, opts: &s.opts, withdraw: s.opts.Sessions.Declare(m.about.Name),
		tried: make(chan struct{}), stopped: make(chan struct{}),
	}
	sv.running, sv.cancel = context.WithCancel(ctx)
	return sv
}

// run returns once the supervisor has been canceled. It calls wait after the first attempt.
func (sv *supervisor) run(wait func()) {
	defer close(sv.stopped)
	defer sv.withdraw()
	if sv.opts.Limits != nil && sv.about.kind() != store.KindProgram {
		var watcher sync.WaitGroup
		watcher.Go(sv.watchBacklog)
		defer watcher.Wait()
	}

	a, err := sv.attach()
	sv.firstErr = err
	close(sv.tried)
	wait()
	for ; ; a, _ = sv.attach() {
		// The jitter makes it unlikely that two nodes try at once. If they do, the later one takes
		// the session over, and the other then stays on standby.
		delay := attachInterval/2 + rand.N(attachInterval)
		began := time.Now()
		if a != nil {
			sv.serve(a)
			if time.Since(began) >= attachInterval {
				delay = reattachDelay
			}
		}
		if !syncutil.Sleep(sv.running, delay) {
			return
		}
	}
}

func (sv *supervisor) serve(a *Attachment) {
	err := sv.spec.Serve(sv.running, a)
	sv.attached.Store(nil)
	a.Session.Close(err)
	sv.Counters.Held.Store(0)
	sv.Update(func(c *Condition) { c.oldest = time.Time{} })
	if sv.running.Err() == nil && !sv.standBy() {
		sv.SetState(Disconnected, sv.about.Address, err)
	}
}

// standBy reports whether another node owns the session, and records that state.
func (sv *supervisor) standBy() bool {
	s, err := sv.opts.Store.Load(store.ConsumerPrefix + sv.about.Name)
	if err != nil || s == nil || !s.ConnectedElsewhere || !s.Kind().IsConsumer() {
		return false
	}
	if id := s.BridgeID(); id != nil && sv.about.ClientID == "" {
		sv.Update(func(c *Condition) { c.ClientID = id.ClientID })
	}
	sv.SetState(Standby, sv.about.Address, nil)
	return true
}

// attach returns nil and no error while another node has the session.
func (sv *supervisor) attach() (*Attachment, error) {
	if err := sv.running.Err(); err != nil || sv.standBy() {
		return nil, err
	}
	c, err := sv.opts.Sessions.Attach(sv.running, sv.about.ConsumerOptions)
	if err != nil {
		if canceled := sv.running.Err(); canceled != nil || sv.standBy() {
			return nil, canceled
		}
		sv.SetState(Disconnected, sv.about.Address, fmt.Errorf("open the local session: %w", err))
		return nil, err
	}
	if c.Skipped > 0 {
		sv.Counters.Dropped[DropUnmapped].Add(c.Skipped)
		sv.LogDrops(c.Skipped, "its changed topics no longer match pending messages")
	}
	a := &Attachment{Monitor: sv.Monitor, Session: c, Options: sv.opts, Discards: make(chan DiscardRequest)}
	sv.attached.Store(a)
	sv.SetState(sv.about.FirstState, sv.about.Address, nil)
	return a, nil
}
