package storetest

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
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
		if c.Expiry != 0xFFFFFFFF {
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
	case store.Send2, store.Pubrec, store.Done2:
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

func (s *Script) expiry() uint32 { return []uint32{0, 5, 60, 0xFFFFFFFF}[s.Rng.IntN(4)] }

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
			in.Retained = s.Rng.IntN(4) == 0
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
}

// compare is like Compare, but skips the checks that do not apply to the backend.
func (f *fixture) compare(m *Model) error {
	s := f.raw
	if f.backend.Shared {
		s = undated{s}
	}
	if err := compareSessionLog(s, m, f.clock.Now()); err != nil || f.backend.NoRetained {
		return err
	}
	return compareRetained(f.store, m)
}

// undated wraps a store and clears the creation time of its sessions, so that comparisons ignore
// that field.
type undated struct{ store.Store }

func (u undated) Load(client string) (*store.Session, error) {
	s, err := u.Store.Load(client)
	if s != nil {
		s.Created = 0
	}
	return s, err
}

// Compare returns an error that describes how the store differs from the model at the given time,
// or nil if they match.
func Compare(s store.Store, m *Model, now time.Time) error {
	if err := compareSessionLog(s, m, now); err != nil {
		return err
	}
	return compareRetained(s, m)
}

func compareSessionLog(s store.Store, m *Model, now time.Time) error {
	for i := range 6 {
		if err := compareSession(s, m, fmt.Sprint("client-", i)); err != nil {
			return err
		}
	}
	for _, q := range []store.Queue{0, farQueue} {
		if err := checkBookmark(s, q, m.bookmarks[q]); err != nil {
			return err
		}
	}
	groups, err := s.Groups()
	if err != nil {
		return err
	}
	if got, want := NormalizeGroups(groups), m.Groups(); !reflect.DeepEqual(got, want) {
		return fmt.Errorf("groups:\n got %+v\nwant %+v", got, want)
	}
	persistent := slices.DeleteFunc(m.Clients(), func(client string) bool { return m.Session(client).Expiry == 0 })
	if got, want := s.CountSessions(), int64(len(persistent)); got != want {
		return fmt.Errorf("CountSessions is %d, want %d", got, want)
	}
	for _, d := range []time.Duration{0, 5 * time.Second, time.Minute, time.Hour} {
		got, err := s.Expired(now.Add(d), 100)
		if err != nil {
			return err
		}
		slices.Sort(got)
		if want := m.Expired(now.Add(d).UnixMilli()); !slices.Equal(got, want) {
			return fmt.Errorf("expired in %v: %v, want %v", d, got, want)
		}
		if _, shared := s.(undated); shared {
			continue
		}
		got, err = willsOf(s, now.Add(d))
		if err != nil {
			return err
		}
		if want := m.PendingWills(now.Add(d).UnixMilli()); !slices.Equal(got, want) {
			return fmt.Errorf("wills due in %v: %v, want %v", d, got, want)
		}
	}
	return nil
}

// willsOf returns a sorted list of the clients whose wills are due. Wills that still belong to a
// session are not paginated, so the page size of seven is chosen to exceed the number of stored
// sessions.
func willsOf(s store.Store, now time.Time) (clients []string, err error) {
	for from := ""; ; {
		list, next, err := s.PendingWills(now, from, 7)
		if err != nil {
			return nil, err
		}
		for _, w := range list {
			clients = append(clients, w.Client)
		}
		if next == "" {
			slices.Sort(clients)
			return clients, nil
		}
		from = next
	}
}

func compareSession(s store.Store, m *Model, client string) error {
	got, err := s.Load(client)
	if err != nil {
		return err
	}
	got = Normalize(got)
	if got != nil && got.Connected && m.opened == nil {
		got.SentUpTo = nil
	}
	want := m.Session(client)
	if _, ok := s.(undated); ok && want != nil {
		want.Created = 0
	}
	if !reflect.DeepEqual(got, want) {
		return fmt.Errorf("session %s:\n got %+v\nwant %+v", client, got, want)
	}
	return nil
}

func compareRetained(s store.Store, m *Model) error {
	got := map[string]string{}
	for after := ""; ; {
		recs, next, err := s.FindRetained("#", after, nil, 300)
		if err != nil {
			return err
		}
		for i := range recs {
			got[recs[i].Topic] = string(recs[i].Payload)
		}
		after = next
		if next == "" {
			break
		}
	}
	if !maps.Equal(got, m.retained) {
		return fmt.Errorf("retained topics or payloads differ: got topics %q, want %q", slices.Sorted(maps.Keys(got)), m.RetainedTopics())
	}
	if len(got) > 0 && !s.MayHaveRetained() {
		return errors.New("MayHaveRetained is false")
	}
	return nil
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

func testRandom(f *fixture) {
	_, isSessionLog := f.raw.(bookmarkStore)
	for seed := range uint64(2) {
		rng := rand.New(rand.NewPCG(seed, 7))
		script := Script{Rng: rng, Now: f.clock.Now, NoRetained: f.backend.NoRetained, SessionLog: isSessionLog, Shared: f.backend.Shared}
		m := NewModel()
		m.Open(f.opened(), f.millis())
		for i := range 400 {
			f.do(m, script.Next())
			f.clock.Advance(time.Duration(rng.IntN(1000)) * time.Millisecond)
			switch rng.IntN(40) {
			case 0:
				if f.backend.Shared {
					f.detachAll(m)
				}
				f.reopen()
				m.Open(f.opened(), f.millis())
			case 1:
				if f.crash() {
					m.Open(f.opened(), f.millis())
				}
			}
			if i%4 != 0 {
				continue
			}
			f.expectConsistent(fmt.Sprintf("seed %d, after step %d", seed, i), func() error { return f.compare(m) })
		}
		f.removeAll(m)
		if s, g := f.store.CountSessions(), f.groups(); s != 0 || g != nil {
			f.Fatalf("seed %d: %d sessions and groups %+v are left", seed, s, g)
		}
	}
}

// detachAll ends the connections of the model's sessions.
func (f *fixture) detachAll(m *Model) {
	f.Helper()
	for _, client := range m.Clients() {
		if s := m.Session(client); s.Connected {
			ch := store.Change{Kind: store.Detach, Client: client, Expiry: s.Expiry, Cursor: s.Cursor}
			f.do(m, Step{Change: &ch})
		}
	}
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
	if f.backend.NoRetained {
		return
	}
	for _, name := range m.RetainedTopics() {
		f.append(store.Message{Topic: name, QoS: 1, Retain: true})
	}
	if recs := f.retained("#"); len(recs) > 0 {
		f.Fatalf("%d retained messages are left", len(recs))
	}
}

func testCrash(f *fixture) {
	if f.backend.Crash == nil {
		return
	}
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
