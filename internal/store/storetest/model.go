package storetest

import (
	"maps"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Model is a reference implementation of the session log in plain maps. It defines the state that a
// store must reach. It is not safe for concurrent use.
type Model struct {
	sessions      map[string]*modelSession
	groups        map[string]*modelGroup
	checkpoints   map[int]modelCheckpoint // by run
	run           int                     // number of times that the store was opened
	opened        []store.Position        // end of the log at the last open, or nil if unknown
	step          int                     // number of changes so far
	retained      map[string]string       // payload by topic
	bookmarks     map[store.Queue]string
	detachedWills []modelWill // wills that are due and have left their sessions
}

type modelWill struct {
	client string
	id     uint64
}

type modelSession struct {
	store.Session
	run       int
	lost      bool  // the process died while the client was connected
	expiresAt int64 // expiry time, if lost is set
	qos2      []store.Inflight
	released  []store.Inflight
	progress  int   // step of the last Progress
	willDue   int64 // when the will is due, once the connection has ended
}

type modelGroup struct {
	store.Group
	members     map[string]bool
	qos2Started map[store.Position]bool
}

type modelCheckpoint struct {
	step   int
	cursor []store.Position
}

// NewModel returns the model of an empty store.
func NewModel() *Model {
	return &Model{
		sessions: map[string]*modelSession{}, groups: map[string]*modelGroup{}, checkpoints: map[int]modelCheckpoint{},
		retained: map[string]string{}, bookmarks: map[store.Queue]string{},
	}
}

// Clone returns an independent copy.
func (m *Model) Clone() *Model {
	c := *m
	c.detachedWills = slices.Clone(m.detachedWills)
	c.sessions, c.groups = map[string]*modelSession{}, map[string]*modelGroup{}
	c.checkpoints, c.retained, c.bookmarks = maps.Clone(m.checkpoints), maps.Clone(m.retained), maps.Clone(m.bookmarks)
	for id, s := range m.sessions {
		n := *s
		n.Subscriptions, n.Received, n.Pending = slices.Clone(s.Subscriptions), slices.Clone(s.Received), slices.Clone(s.Pending)
		n.qos2, n.released, n.Sent2 = slices.Clone(s.qos2), slices.Clone(s.released), slices.Clone(s.Sent2)
		c.sessions[id] = &n
	}
	for name, g := range m.groups {
		n := *g
		n.members, n.qos2Started = maps.Clone(g.members), maps.Clone(g.qos2Started)
		c.groups[name] = &n
	}
	return &c
}

// Open records that the store was opened. The arguments are the end of the log and the current time
// in Unix milliseconds. If end is nil, SentUpTo is not checked for connected sessions.
func (m *Model) Open(end []store.Position, now int64) {
	m.run++
	m.opened = end
	for _, s := range m.sessions {
		if s.isOnline() {
			s.loseConnection(now)
		}
	}
}

func (s *modelSession) isOnline() bool { return s.Connected && !s.lost }

// loseConnection starts the expiry and the will delay of a session whose node has stopped.
func (s *modelSession) loseConnection(now int64) {
	s.lost = true
	if s.Expiry != neverExpires {
		s.expiresAt = now + int64(s.Expiry)*1000
	}
	if s.Will != nil {
		s.willDue = now + int64(min(s.Will.Delay, s.Expiry))*1000
	}
}

// Message applies a durable message. It returns false if nothing is appended because the message is
// a will that no longer exists.
func (m *Model) Message(msg *store.Message) bool {
	if msg.Will && !m.endWill(msg.Client, msg.WillID) {
		return false
	}
	switch {
	case !msg.Retain:
	case len(msg.Payload) == 0:
		delete(m.retained, msg.Topic)
	default:
		m.retained[msg.Topic] = string(msg.Payload)
	}
	if msg.Client != "" && !msg.Will {
		m.Received(msg.Client, msg.PacketID)
	}
	return true
}

// endWill removes one of the client's wills and reports whether it existed.
func (m *Model) endWill(client string, id uint64) bool {
	if s := m.sessions[client]; s != nil && s.Will != nil && s.Will.ID == id {
		s.Will, s.willDue = nil, 0
		return true
	}
	i := slices.Index(m.detachedWills, modelWill{client, id})
	if i >= 0 {
		m.detachedWills = slices.Delete(m.detachedWills, i, i+1)
	}
	return i >= 0
}

// Received records the packet ID of a durable incoming QoS 2 message.
func (m *Model) Received(client string, id uint16) {
	if s := m.sessions[client]; s != nil && !slices.Contains(s.Received, id) {
		s.Received = append(s.Received, id)
	}
}

// Apply applies a change that was made at the given time, in Unix milliseconds.
func (m *Model) Apply(c *store.Change, now int64) {
	m.step++
	if s := m.sessions[c.Client]; s != nil && s.Will != nil && c.WillAt == store.Immediately &&
		(c.Kind == store.Connect || c.Kind == store.Remove) {
		m.detachedWills = append(m.detachedWills, modelWill{c.Client, s.Will.ID})
	}
	switch c.Kind {
	case store.Connect:
		m.connect(c, now)
		return
	case store.Checkpoint:
		m.checkpoints[m.run] = modelCheckpoint{step: m.step, cursor: slices.Clone(c.Cursor)}
		return
	case store.GroupProgress:
		m.groupProgress(c)
		return
	case store.Bookmark:
		m.bookmark(c.Cursor[0].Queue, c.Value)
		return
	}
	s := m.sessions[c.Client]
	if s == nil {
		return
	}
	switch c.Kind {
	case store.Detach:
		s.Connected, s.lost, s.expiresAt, s.willDue = false, false, 0, 0
		if c.WillAt == 0 {
			s.Will = nil
		} else if s.Will != nil {
			s.willDue = c.WillAt
		}
		s.Expiry, s.ExpiresAt, s.Stopped = c.Expiry, c.ExpiresAt, c.Stops
		s.setProgress(c, false, m.step)
		s.SentUpTo = slices.Clone(c.SentUpTo)
	case store.Progress:
		s.setProgress(c, c.Follows, m.step)
	case store.Remove:
		m.remove(c.Client)
	case store.Subscribe:
		m.subscribe(s, c.Subscription)
	case store.Unsubscribe:
		m.leave(c.Client, c.Subscription.Filter)
		s.Subscriptions = slices.DeleteFunc(s.Subscriptions, func(o store.Subscription) bool { return o.Filter == c.Subscription.Filter })
	case store.WillDone:
		s.Will, s.willDue = nil, 0
	case store.Release, store.Receive, store.Fulfilled, store.Refused:
		m.incoming(s, c)
	default:
		for _, in := range c.Inflight {
			m.outgoingQoS2(s, c.Kind, in)
		}
	}
}

// incoming applies a change that concerns an incoming QoS 2 message. Pending and Received are
// independent, except that Fulfilled moves an ID from one to the other and Release removes it from
// both.
func (m *Model) incoming(s *modelSession, c *store.Change) {
	id := c.PacketID
	if c.Kind == store.Receive {
		id = c.Intent.PacketID
	}
	was := len(s.Pending)
	s.Pending = slices.DeleteFunc(s.Pending, func(r store.Intent) bool { return r.PacketID == id })
	switch {
	case c.Kind == store.Receive:
		s.Pending = append(s.Pending, c.Intent)
	case c.Kind == store.Fulfilled && len(s.Pending) < was:
		m.Received(s.Client, id)
	case c.Kind == store.Release:
		s.Received = slices.DeleteFunc(s.Received, func(o uint16) bool { return o == id })
	}
}

func (m *Model) bookmark(q store.Queue, value []byte) {
	if len(value) == 0 {
		delete(m.bookmarks, q)
		return
	}
	m.bookmarks[q] = string(value)
}

func (s *modelSession) setProgress(c *store.Change, follows bool, step int) {
	s.Cursor, s.Follows, s.progress = slices.Clone(c.Cursor), follows, step
	s.Inflight, s.SentUpTo = nil, nil
	for _, in := range c.Inflight {
		if in.QoS == 1 {
			s.Inflight = append(s.Inflight, in)
		}
	}
}

func (m *Model) connect(c *store.Change, now int64) {
	if c.Clean {
		m.remove(c.Client)
	}
	s := m.sessions[c.Client]
	if s == nil {
		s = &modelSession{Session: store.Session{Client: c.Client, Created: now}}
		m.sessions[c.Client] = s
	}
	if s.Connected && s.Follows {
		s.Cursor = m.resolved(s)
	}
	s.Follows, s.Connected, s.lost, s.run, s.expiresAt, s.willDue = false, true, false, m.run, 0, 0
	s.Will = c.Will
	s.Principal, s.Expiry, s.ExpiresAt, s.Stopped = c.Principal, c.Expiry, 0, false
}

// resolved returns the cursor of a connected session that follows checkpoints, including any later
// checkpoint of its run.
func (m *Model) resolved(s *modelSession) []store.Position {
	out := slices.Clone(s.Cursor)
	cp := m.checkpoints[s.run]
	if cp.step <= s.progress {
		return out
	}
	for _, p := range cp.cursor {
		if i := slices.IndexFunc(out, func(o store.Position) bool { return o.Queue == p.Queue }); i < 0 {
			out = append(out, p)
		} else {
			out[i].Offset = max(out[i].Offset, p.Offset)
		}
	}
	return out
}

func (m *Model) remove(client string) {
	s := m.sessions[client]
	if s == nil {
		return
	}
	for _, sub := range s.Subscriptions {
		m.leave(client, sub.Filter)
	}
	delete(m.sessions, client)
}

func (m *Model) subscribe(s *modelSession, sub store.Subscription) {
	s.Subscriptions = slices.DeleteFunc(s.Subscriptions, func(o store.Subscription) bool { return o.Filter == sub.Filter })
	s.Subscriptions = append(s.Subscriptions, sub)
	if !strings.HasPrefix(sub.Filter, "$share/") {
		return
	}
	g := m.groups[sub.Filter]
	if g == nil {
		g = &modelGroup{
			Group:   store.Group{Filter: sub.Filter, Founded: sub.Start, Since: sub.Since, Cursor: sub.Start},
			members: map[string]bool{}, qos2Started: map[store.Position]bool{},
		}
		m.groups[sub.Filter] = g
	}
	g.members[s.Client] = true
}

func (m *Model) leave(client, filter string) {
	g := m.groups[filter]
	if g == nil {
		return
	}
	delete(g.members, client)
	if len(g.members) == 0 {
		delete(m.groups, filter)
	}
}

func (m *Model) groupProgress(c *store.Change) {
	g := m.groups[c.Subscription.Filter]
	if g == nil || !slices.Equal(g.Founded, c.Subscription.Start) {
		return
	}
	g.Cursor, g.Outstanding = slices.Clone(c.Cursor), slices.Clone(c.Outstanding)
	for _, cursor := range g.Cursor {
		maps.DeleteFunc(g.qos2Started, func(p store.Position, _ bool) bool {
			return p.Queue == cursor.Queue && p.Offset < cursor.Offset && !slices.Contains(g.Outstanding, p)
		})
	}
}

func (m *Model) outgoingQoS2(s *modelSession, kind store.ChangeKind, in store.Inflight) {
	same := func(o store.Inflight) bool { return o.PacketID == in.PacketID }
	switch kind {
	case store.Send2:
		s.qos2, s.released = slices.DeleteFunc(s.qos2, same), slices.DeleteFunc(s.released, same)
		s.qos2 = append(s.qos2, in)
		if in.Group != "" {
			if g := m.groups[in.Group]; g != nil {
				g.qos2Started[in.At] = true
			}
			return
		}
		if in.Retained {
			return
		}
		if i := slices.IndexFunc(s.Sent2, func(p store.Position) bool { return p.Queue == in.At.Queue }); i < 0 {
			s.Sent2 = append(s.Sent2, in.At)
		} else {
			s.Sent2[i].Offset = max(s.Sent2[i].Offset, in.At.Offset)
		}
	case store.Pubrec:
		if i := slices.IndexFunc(s.qos2, same); i >= 0 {
			was := s.qos2[i]
			was.Released = true
			s.released = append(s.released, was)
			s.qos2 = slices.Delete(s.qos2, i, i+1)
		}
	case store.Done2:
		s.qos2, s.released = slices.DeleteFunc(s.qos2, same), slices.DeleteFunc(s.released, same)
	}
}

// Session returns the normalized session that Load must return, or nil if there is none.
func (m *Model) Session(client string) *store.Session {
	s := m.sessions[client]
	if s == nil {
		return nil
	}
	out := s.Session
	if s.Connected {
		out.SentUpTo, out.ExpiresAt = m.opened, s.expiresAt
		if s.Follows {
			out.Cursor = m.resolved(s)
		}
	}
	out.WillAt = s.willDue
	// A QoS 1 message was acknowledged if a QoS 2 message has reused its packet ID.
	again := func(in store.Inflight) bool {
		same := func(o store.Inflight) bool { return o.PacketID == in.PacketID }
		return slices.ContainsFunc(s.released, same) || slices.ContainsFunc(s.qos2, same)
	}
	out.Inflight = slices.Concat(s.released, slices.DeleteFunc(slices.Clone(s.Inflight), again), s.qos2)
	return Normalize(&out)
}

// Clients lists the clients that have a session, sorted.
func (m *Model) Clients() []string { return slices.Sorted(maps.Keys(m.sessions)) }

// Groups returns the normalized groups that Store.Groups must return.
func (m *Model) Groups() []store.Group {
	var out []store.Group
	for _, g := range m.groups {
		n := g.Group
		n.Members, n.QoS2Started = slices.Collect(maps.Keys(g.members)), slices.Collect(maps.Keys(g.qos2Started))
		out = append(out, n)
	}
	return NormalizeGroups(out)
}

// Expired returns a sorted list of the clients whose sessions have expired by the given time.
func (m *Model) Expired(now int64) []string {
	var out []string
	for id, s := range m.sessions {
		at := s.ExpiresAt
		if s.Connected {
			at = s.expiresAt
		}
		if at != 0 && at <= now {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// RetainedTopics lists the topics that have a retained message, sorted.
func (m *Model) RetainedTopics() []string { return slices.Sorted(maps.Keys(m.retained)) }

// Bookmarks lists the queues that have a bookmark, sorted.
func (m *Model) Bookmarks() []store.Queue { return slices.Sorted(maps.Keys(m.bookmarks)) }

// PendingWills returns a sorted list of the clients whose wills are due by the given time.
func (m *Model) PendingWills(now int64) []string {
	var out []string
	for _, w := range m.detachedWills {
		out = append(out, w.client)
	}
	for id, s := range m.sessions {
		if s.willDue != 0 && s.willDue <= now {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}
