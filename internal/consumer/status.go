package consumer

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// State is what a bridge is doing on this node.
type State string

// The states of a bridge.
const (
	Connecting   State = "connecting"   // the first attempt is in progress
	Connected    State = "connected"    // messages are forwarded
	Stalled      State = "stalled"      // it is connected, but its backlog is not moving
	Disconnected State = "disconnected" // the last attempt failed, and another one follows
	Idle         State = "idle"         // a lazy bridge or a new webhook is waiting for messages
	Stopped      State = "stopped"      // a bridge that starts only once has lost its connection
	Standby      State = "standby"      // another node runs the bridge
)

// Drop is the reason why a bridge did not forward a message.
type Drop int

// The reasons for dropping a message.
const (
	DropOffline    Drop = iota // QoS 0 or a clean session, while there was no connection
	DropExpired                // the Message Expiry Interval passed
	DropTooLarge               // the receiving side's packet size limit
	DropRefused                // the receiving side refuses the message permanently
	DropUnmapped               // no topic rule applies
	DropQueueLimit             // session.QueueLimit
	dropReasons
)

const (
	// A bridge is lagging if a message has been in memory, or the session has been at least minLag
	// records behind, for lagTime.
	lagTime = time.Minute
	minLag  = 1000
	// dropProblemTime is how long a dropped message is reported as a problem.
	dropProblemTime = time.Hour
)

// Status describes a bridge at one point in time. Its counters start when the process starts.
type Status struct {
	Name, ClientID string
	Webhook        bool
	Topics         []string
	State          State
	Since          time.Time // when State last changed
	Address        string    // the address of the current or last connection
	Err            string    // why the bridge is disconnected or stopped
	Version        string    // the MQTT version of the current or last connection
	Fallback       string    // why that connection does not use MQTT 5, if it was tried
	Response       string    // the Failure.Response that belongs to Err

	// Lag is the number of messages in memory, plus the records in the log that the session has
	// not read. The log also holds other topics, so it is an upper bound for the backlog.
	Lag     int64
	Lagging bool
	Rate    int // the limit for outgoing messages per second, or 0 if there is none

	SetAside    int
	OldestAside []AsideMessage

	Connects, Sent, Received, Echoes int64
	Dropped                          [dropReasons]int64

	Problems []health.Problem
}

// AsideMessage describes a message that is set aside.
type AsideMessage struct {
	Topic  string
	Size   int // of the payload, in bytes
	Since  time.Time
	Reason string
}

// Down reports whether the bridge should be connected on this node but has failed to.
func (s *Status) Down() bool { return s.State == Disconnected || s.State == Stopped }

// Counters are the counters of a consumer, which outlast a reload.
type Counters struct {
	Connects, Sent, Received, Echoes atomic.Int64
	Held                             atomic.Int64 // the messages in memory
	Dropped                          [dropReasons]atomic.Int64
}

// Monitor collects the status of a consumer, whether or not this node is running it.
type Monitor struct {
	Counters *Counters
	Log      *throttle.Logger

	about     Description
	attached  atomic.Pointer[Attachment] // nil unless this node owns the session
	mu        sync.Mutex
	condition Condition
}

// Condition is the part of the status that Monitor.mu guards. A bridge sets the exported fields.
type Condition struct {
	ClientID    string // Description.ClientID, unless the bridge has kept an earlier one
	Version     string
	Fallback    string
	Stalled     bool
	Rate        int
	SetAside    int
	OldestAside []AsideMessage
	Refused     []string // filters
	Blocked     bool     // the store refuses incoming messages

	state       State
	since       time.Time
	address     string
	err         string
	behindSince time.Time
	lagging     bool
	oldest      time.Time // see noteLag
	failures    failures
	setback     string
	setbackAt   time.Time
	lastDrop    string
	droppedAt   time.Time
	rejections  int // in a row; 0 below maxRejections
}

// SetState records and logs a change of state. err is the cause of Disconnected and Stopped.
func (m *Monitor) SetState(state State, address string, err error) {
	text := ""
	if err != nil {
		text = Shorten(err.Error())
	}
	m.mu.Lock()
	c := &m.condition
	changed, repeated := c.state != state, c.state == state && c.err == text && c.address == address
	if changed {
		c.since, c.behindSince = time.Now(), time.Time{}
	}
	if state != Disconnected {
		c.failures = failures{}
	}
	c.state, c.address, c.err, c.lagging, c.Blocked = state, address, text, false, false
	m.mu.Unlock()
	switch {
	case m.about.kind() == store.KindProgram: // it has no status, so the log is the only place
		if err != nil {
			m.Log.Warn("a subscription of the program has failed; retrying", "subscription", m.about.Name, "err", err)
		}
	case repeated || state == Connecting:
	case err != nil:
		m.Log.Warn("bridge is down", "bridge", m.about.Name, "state", string(state), "err", text)
	default:
		m.Log.Info("bridge changed state", "bridge", m.about.Name, "state", string(state), "address", address)
	}
}

// Shorten limits a text that may come from the remote side.
func Shorten(s string) string { return fmt.Sprintf("%.500s", s) }

// LogDrop reports a message that is lost although both sides are reachable.
func (m *Monitor) LogDrop(direction, topic, reason string) {
	m.Log.Warn("bridge dropped a message", "bridge", m.about.Name, "direction", direction, "topic", topic, "reason", reason)
	m.noteDrop(reason)
}

// LogDrops is LogDrop for outgoing messages that were not read, so that their topics are unknown.
func (m *Monitor) LogDrops(count int64, reason string) {
	m.Log.Warn("bridge dropped a message", "bridge", m.about.Name, "direction", "out", "count", count, "reason", reason)
	m.noteDrop(reason)
}

func (m *Monitor) noteDrop(reason string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.condition.lastDrop, m.condition.droppedAt = Shorten(reason), time.Now()
}

// CountDrop records that a message is not passed on, for the consumer's metrics and in the node's
// ledger.
func (a *Attachment) CountDrop(rec *store.Record, why Drop) {
	a.Counters.Dropped[why].Add(1)
	a.Session.Drop(rec, [dropReasons]drop.Reason{
		DropOffline: drop.BridgeOffline, DropExpired: drop.BridgeExpired, DropTooLarge: drop.BridgeTooLarge,
		DropRefused: drop.BridgeRefused, DropUnmapped: drop.BridgeUnmapped, DropQueueLimit: drop.QueueLimit,
	}[why])
}

func (m *Monitor) isStuck() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.condition.state == Disconnected || (m.condition.state == Connected && m.condition.Stalled)
}

// Update changes the condition.
func (m *Monitor) Update(change func(*Condition)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.condition)
}

// noteLag decides whether the bridge is lagging. oldest is when its oldest message in memory
// arrived, or the zero time.
func (m *Monitor) noteLag(now, oldest time.Time) (lagging bool) {
	lag := m.Lag()
	m.mu.Lock()
	defer m.mu.Unlock()
	c := &m.condition
	c.oldest = oldest
	if lag < minLag || c.behindSince.IsZero() {
		c.behindSince = now
	}
	stuck := !oldest.IsZero() && now.Sub(oldest) >= lagTime && now.Sub(c.since) >= lagTime
	c.lagging = c.state == Connected && (stuck || now.Sub(c.behindSince) >= lagTime)
	return c.lagging
}

// Lag returns Status.Lag.
func (m *Monitor) Lag() int64 {
	lag := m.Counters.Held.Load()
	if a := m.attached.Load(); a != nil {
		s, _ := a.Session.State()
		lag += s.Lag
	}
	return lag
}

func (m *Monitor) status() Status {
	m.mu.Lock()
	c := m.condition
	m.mu.Unlock()
	n := m.Counters
	s := Status{
		Name: m.about.Name, ClientID: c.ClientID, State: c.state, Since: c.since, Address: c.address, Err: c.err,
		Topics: m.about.Topics, Webhook: m.about.kind() == store.KindWebhook, Version: c.Version, Fallback: c.Fallback,
		Lag: m.Lag(), Lagging: c.lagging, Rate: c.Rate, SetAside: c.SetAside, OldestAside: c.OldestAside,
		Connects: n.Connects.Load(), Sent: n.Sent.Load(), Received: n.Received.Load(), Echoes: n.Echoes.Load(),
	}
	if f := c.failures.find(""); f != nil {
		s.Err, s.Response = f.err, f.response
	}
	if c.Stalled && c.state == Connected {
		s.State, s.Lagging = Stalled, true
	}
	for kind := range dropReasons {
		s.Dropped[kind] = n.Dropped[kind].Load()
	}
	s.Problems = c.problems(&s)
	return s
}

func (c *Condition) problems(s *Status) (all []health.Problem) {
	bridge := store.ConsumerLabel(s.Name) + " "
	if s.Down() {
		how := "is down"
		if c.failures.isolated {
			how = "is stuck on some topics"
		}
		p := health.BridgeDown.New(bridge + fmt.Sprintf("%s, with a lag of %d: %s", how, s.Lag, s.Err))
		p.Hint, p.Response = c.downRemedy(s.Webhook), s.Response
		all = append(all, p)
	}
	if s.State == Stalled {
		text := fmt.Sprintf("is connected, but has forwarded nothing for a minute, with a lag of %d", s.Lag)
		all = append(all, health.BridgeStalled.New(bridge+text).WithCause(c.lastError()))
	}
	if c.rejections > 0 {
		text := fmt.Sprintf("has dropped %d rejected messages in a row, and now drops one per retry", c.rejections)
		all = append(all, health.WebhookRejectsMessages.New(bridge+text))
	}
	if s.SetAside > 0 {
		first := s.OldestAside[0]
		text := fmt.Sprintf("has set messages aside (%d), the first on %.200q: %s", s.SetAside, first.Topic, first.Reason)
		all = append(all, health.BridgeMessagesSetAside.New(bridge+text).WithHint(asideRemedy(s.Name)))
	}
	if c.state == Connected && len(c.Refused) > 0 {
		all = append(all, health.BridgeSubscriptionRefused.New(bridge+fmt.Sprintf("may not subscribe to %q", c.Refused)))
	}
	if c.Blocked {
		all = append(all, health.BridgeBlocked.New(bridge+"cannot store incoming messages"))
	}
	if c.lastDrop != "" && time.Since(c.droppedAt) < dropProblemTime {
		all = append(all, health.BridgeDroppedMessages.New(bridge+"dropped a message within the last hour: "+c.lastDrop))
	}
	for i := range all {
		all[i] = all[i].About(health.BridgeSubject, s.Name)
	}
	return all
}
