package storetest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Script generates random steps. It uses few clients, groups and packet IDs, so that the steps
// often interact.
type Script struct {
	Rng        *rand.Rand
	Now        func() time.Time
	NoRetained bool // generate no retained messages
	// SessionLog enables the kinds of changes that are used by stores that keep messages separate
	// from the session log.
	SessionLog bool
	// Shared omits checkpoints and detached wills, because the model does not implement the rules
	// that a shared store has for them. See Backend.Shared.
	Shared bool

	wills map[string]uint64 // number of wills generated per client
}

// farQueue is the only queue other than 0 that generated positions use.
const farQueue store.Queue = 1<<63 + 5

// Step is one operation on a store: a change or, if Change is nil, a message.
type Step struct {
	Change  *store.Change
	Message *store.Message
}

// Next returns a random step.
func (s *Script) Next() Step {
	client := fmt.Sprint("client-", s.Rng.IntN(6))
	if s.Rng.IntN(4) == 0 {
		m := &store.Message{
			Topic: randomTopic(s.Rng), QoS: 1, Payload: make([]byte, s.Rng.IntN(300)), Retain: s.Rng.IntN(3) == 0 && !s.NoRetained,
		}
		switch s.Rng.IntN(4) {
		case 0, 1:
			m.QoS, m.Client, m.PacketID = 2, client, s.id()
		case 2:
			m.Client, m.Will, m.WillID = client, true, s.wills[client]-s.Rng.Uint64N(2)
			m.Retain = m.Retain && !s.Shared
		}
		return Step{Message: m}
	}
	last := store.WillDone
	if s.SessionLog {
		last = store.Bookmark
	}
	c := &store.Change{Kind: store.ChangeKind(1 + s.Rng.IntN(int(last))), Client: client}
	if c.Kind == store.Checkpoint && s.Shared {
		c.Kind = store.Progress
	}
	s.fill(c)
	return Step{Change: c}
}

// fill sets the fields that the kind of c uses to random values.
func (s *Script) fill(c *store.Change) {
	switch c.Kind {
	case store.Connect:
		c.Principal, c.Expiry, c.Clean = fmt.Sprint("p", s.Rng.IntN(2)), s.expiry(), s.Rng.IntN(3) == 0
		if s.Rng.IntN(2) == 0 {
			c.Will = s.will(c.Client)
		}
		c.WillAt = s.randomWillAt()
	case store.Detach:
		c.Expiry = s.expiry()
		if c.Expiry != neverExpires {
			c.ExpiresAt = s.Now().UnixMilli() + int64(c.Expiry)*1000
		}
		c.Cursor, c.Inflight, c.SentUpTo = s.positions(), s.list(1), s.positions()
		if s.Rng.IntN(2) == 0 {
			c.WillAt = s.Now().UnixMilli() + s.Rng.Int64N(10_000)
			c.Stops = c.WillAt%2 == 0
		}
	case store.Remove:
		if s.Rng.IntN(3) != 0 { // let most sessions live longer
			c.Kind = store.Connect
		}
		c.WillAt = s.randomWillAt()
	case store.Subscribe, store.Unsubscribe:
		c.Subscription = store.Subscription{
			Filter: s.filter(), QoS: byte(s.Rng.IntN(3)), ID: s.Rng.Uint32N(5), Start: s.start(), Since: s.Rng.Int64N(3),
		}
	case store.Release, store.Fulfilled, store.Refused:
		c.PacketID = s.id()
	case store.Send2:
		c.Inflight = s.list(2)
	case store.Pubrec, store.Done2:
		c.Inflight = s.list(2)[:1]
	case store.Progress:
		c.Follows, c.Cursor, c.Inflight = s.Rng.IntN(2) == 0, s.positions(), s.list(1)
	case store.GroupProgress:
		c.Client, c.Subscription.Filter, c.Subscription.Start = "", s.group(), s.start()
		c.Cursor, c.Outstanding = s.positions(), s.positions()
	case store.Checkpoint:
		c.Client, c.Cursor = "", s.positions()
	case store.Receive:
		c.Intent = store.Intent{
			PacketID: s.id(), Key: fmt.Sprint(s.Rng.IntN(100)), Sum: s.Rng.Uint64(), At: s.position(), Since: s.Now().UnixMilli(),
		}
	case store.Bookmark:
		c.Client, c.Cursor, c.Value = "", []store.Position{s.position()}, make([]byte, s.Rng.IntN(3))
	}
}

// randomWillAt returns either 0 or store.Immediately. The latter publishes the will of a session
// that is being removed or resumed.
func (s *Script) randomWillAt() int64 {
	if s.Shared || s.Rng.IntN(2) == 0 {
		return 0
	}
	return store.Immediately
}

func (s *Script) will(client string) *store.Will {
	if s.wills == nil {
		s.wills = map[string]uint64{}
	}
	s.wills[client]++
	return &store.Will{
		ID: s.wills[client], Topic: randomTopic(s.Rng), Payload: []byte("gone"), QoS: byte(s.Rng.IntN(3)), Retain: s.Rng.IntN(2) == 0,
		Delay: s.Rng.Uint32N(20), HasExpiry: true, Expiry: s.Rng.Uint32N(2), Forward: []byte{1, 1},
	}
}

func (s *Script) id() uint16 { return uint16(1 + s.Rng.IntN(4)) }

func (s *Script) expiry() uint32 { return []uint32{0, 5, 60, neverExpires}[s.Rng.IntN(4)] }

func (s *Script) group() string { return fmt.Sprintf("$share/g%d/a/#", s.Rng.IntN(3)) }

// start returns one of two positions. Groups are thus sometimes recreated at a different position,
// while progress changes still often match the current group.
func (s *Script) start() []store.Position { return []store.Position{{Offset: int64(s.Rng.IntN(2))}} }

func (s *Script) filter() string {
	if s.Rng.IntN(2) == 0 {
		return s.group()
	}
	return randomTopic(s.Rng)
}

func (s *Script) position() store.Position {
	return store.Position{Queue: farQueue * store.Queue(s.Rng.IntN(2)), Offset: s.Rng.Int64N(20)}
}

// positions returns at most one random position for each of the two queues.
func (s *Script) positions() []store.Position {
	var out []store.Position
	for _, q := range []store.Queue{0, farQueue} {
		if s.Rng.IntN(4) != 0 {
			out = append(out, store.Position{Queue: q, Offset: s.Rng.Int64N(20)})
		}
	}
	return out
}

// list returns one to three in-flight messages with distinct packet IDs.
func (s *Script) list(qos byte) []store.Inflight {
	var out []store.Inflight
	for _, id := range s.Rng.Perm(4)[:1+s.Rng.IntN(3)] {
		in := store.Inflight{PacketID: uint16(id + 1), QoS: qos, At: s.position()}
		if s.Rng.IntN(3) == 0 {
			in.Group = s.group()
		} else {
			in.Retained, in.Copy = s.Rng.IntN(4) == 0, store.Copy(id)<<26
		}
		out = append(out, in)
	}
	return out
}

// do applies a step to both the store and the model.
func (f *fixture) do(m *Model, s Step) {
	f.Helper()
	if s.Change != nil {
		f.change(*s.Change)
	} else {
		f.append(*s.Message)
	}
	m.Do(s, f.clock.Now())
	// With many queues, a QoS 2 message has its own intent, which replaces an earlier one.
	if msg := s.Message; msg != nil && msg.PacketID != 0 && f.backend.ManyQueues {
		m.Apply(&store.Change{Kind: store.Fulfilled, Client: msg.Client, PacketID: msg.PacketID}, f.millis())
	}
}

// Do applies a step to the model, and reports whether it appends a message. Call it once the store
// has completed the step without an error.
func (m *Model) Do(s Step, now time.Time) (appended bool) {
	if s.Change != nil {
		m.Apply(s.Change, now.UnixMilli())
		return false
	}
	return m.Message(s.Message)
}

func testRandom(f *fixture) { f.runScripts(Script{Shared: true}) }

func testRandomStandalone(f *fixture) { f.runScripts(Script{}) }

func (f *fixture) runScripts(script Script) {
	script.Now, script.NoRetained, script.SessionLog = f.clock.Now, f.backend.NoRetained, true
	for seed := range uint64(2) {
		rng := rand.New(rand.NewPCG(seed, 7))
		script.Rng = rng
		m := NewModel()
		m.Open(f.opened(), f.millis())

		for i := range 400 {
			check := func() {
				f.expectConsistent(fmt.Sprintf("seed %d, after step %d", seed, i), func() error { return f.compare(m, &script) })
			}
			f.do(m, script.Next())
			f.clock.Advance(time.Duration(rng.IntN(1000)) * time.Millisecond)
			switch rng.IntN(40) {
			case 0:
				f.restartBoth(m, &script, f.reopen)
			case 1:
				check() // with many queues, an intent is fulfilled only after the acknowledgment
				f.restartBoth(m, &script, f.crash)
			}
			if i%4 == 0 {
				check()
			}
		}

		f.removeAll(m)
		if s, g := f.store.CountSessions(), f.groups(); s != 0 || g != nil {
			f.Fatalf("seed %d: %d sessions and groups %+v are left", seed, s, g)
		}
	}
}

// restartBoth restarts the store and the model.
func (f *fixture) restartBoth(m *Model, script *Script, restart func()) {
	f.Helper()
	online := slices.DeleteFunc(m.Clients(), func(client string) bool { return !m.sessions[client].isOnline() })
	if f.backend.Shared {
		// A fence ends only the connections that the node owns, which takes Store.Connect.
		// The preceding change lets that resume the session, whatever its user and expiry were.
		for _, client := range online {
			c := store.Change{Kind: store.Connect, Client: client, Expiry: max(m.sessions[client].Expiry, 1)}
			f.do(m, Step{Change: &c})
			c.Will = script.will(client)
			f.connectWithWill(client, c.Expiry, c.Will)
			m.Apply(&c, f.millis())
		}
	}

	restart()
	for _, client := range online {
		m.sessions[client].loseConnection(f.lostAt(client))
	}
	m.Open(f.opened(), f.millis())
}

// removeAll deletes everything in the model from the store.
func (f *fixture) removeAll(m *Model) {
	f.Helper()
	for _, client := range m.Clients() {
		f.change(store.Change{Kind: store.Remove, Client: client})
	}
	for _, w := range m.detachedWills {
		f.append(store.Message{Client: w.client, Will: true, WillID: w.id, Withdrawn: true})
	}
	for _, q := range m.Bookmarks() {
		f.change(store.Change{Kind: store.Bookmark, Cursor: []store.Position{{Queue: q}}})
	}
	for _, name := range m.RetainedTopics() {
		f.append(store.Message{Topic: name, QoS: 1, Retain: true})
	}
	if len(m.retained) > 0 {
		f.expectRetained("all deleted")
	}
}

func testCrash(f *fixture) {
	rng := rand.New(rand.NewPCG(11, 12))
	var kept []store.Message
	for round := range 8 {
		for i := range rng.IntN(300) {
			m := store.Message{
				Topic: randomTopic(rng), QoS: 1 + byte(rng.IntN(2)), Payload: fmt.Appendf(nil, "%d/%d %0*d", round, i, rng.IntN(200), 0),
			}
			f.append(m)
			kept = append(kept, m)
		}
		f.crash()
		f.expectMessages(fmt.Sprint("round ", round), f.readAll(everything(), 100_000, len(kept)), kept)
	}
}
