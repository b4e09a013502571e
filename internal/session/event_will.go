package session

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A node that crashes cannot publish the disconnect events of its clients. Each connection
// therefore stores that event in advance, as the will of a hidden session, and removes the session
// when it ends. After a crash, the event is published like any other will: once, by any node.
//
// The ID of the hidden session consists of store.EventPrefix, a hash of the client ID, the process
// and a number. Nodes thus never compete for it, and the client's next connection finds it by its
// prefix, to publish it before its own connect event.

// EventWills builds the disconnect events that are stored in advance.
type EventWills interface {
	// Prepare returns the event for the connection that e announces.
	Prepare(e *Event) (topic string, payload []byte)
	// Complete adds what a will cannot hold to the message of such an event.
	Complete(m *store.Message)
}

const (
	// maxStoringWills limits the event wills that wait for the store. A connection beyond it goes
	// without one.
	maxStoringWills = 4096
	// eventHandoff is how long after a client has opened a connection its previous node may take to
	// publish the disconnect event itself.
	eventHandoff = 2 * eventTimeout
)

// eventWills tracks the hidden sessions of this node.
type eventWills struct {
	process string

	mu       sync.Mutex // a leaf lock
	byClient map[*Client]string
	// holders counts, for each ID, the connection and the pending write. The last of them removes
	// the session, and the ID stays in use until that is durable.
	holders map[string]int8
	storing int
}

func newEventWills() *eventWills {
	return &eventWills{process: strconv.FormatUint(rand.Uint64(), 36), byClient: map[*Client]string{}, holders: map[string]int8{}}
}

// add chooses the ID for a connection, or returns "" at the limit. It reuses IDs, because a cluster
// keeps a tombstone for each.
func (w *eventWills) add(c *Client, prefix string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for n := 0; w.storing < maxStoringWills; n++ {
		id := prefix + w.process + "." + strconv.Itoa(n)
		if _, used := w.holders[id]; !used {
			w.byClient[c], w.holders[id] = id, 2
			w.storing++
			return id
		}
	}
	return ""
}

func (w *eventWills) update(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// storeEventWill is called before CONNACK, and returns the Event.Connected that it has stored, or
// 0. It waits only briefly, because a clean session is served even without the session log.
func (c *Client) storeEventWill() (connectedAt int64) {
	if c.m.opts.EventWills == nil {
		return 0
	}
	m, sum := c.m, sha256.Sum256([]byte(c.id))
	prefix := store.EventPrefix + base64.RawURLEncoding.EncodeToString(sum[:12])
	c.publishLostEvents(prefix)
	if !m.opts.Capabilities.Will {
		return 0
	}
	// Version 0.3 would list the session, and could publish the event after the next connect event.
	if m.opts.AllSupport != nil && !m.opts.AllSupport(store.FeatureEventWills) {
		return 0
	}
	report := func(err error) {
		m.log.Warn("failed to store a disconnect event in advance; a crash would lose it", "client", c.id, "err", err)
	}
	id := m.eventWills.add(c, prefix)
	if id == "" {
		report(store.ErrUnavailable)
		return 0
	}
	e := c.event(Connected)
	e.Connected = e.At
	w := &store.Will{ID: rand.Uint64(), QoS: 1, Granted: true}
	w.Topic, w.Payload = m.opts.EventWills.Prepare(e)
	stored := make(chan struct{})
	go func() {
		if _, err := m.opts.Store.Connect(&store.Change{Kind: store.Connect, Client: id, Clean: true, Will: w}); err != nil {
			report(err)
		}
		m.eventWills.update(func() { m.eventWills.storing-- })
		m.releaseEventWill(id)
		close(stored)
	}()
	select {
	case <-stored:
	case <-time.After(eventTimeout):
	}
	return e.Connected
}

// publishLostEvents publishes the disconnect events of the client's earlier connections whose nodes
// have died or do not respond. After an error, they are published late, when they become due.
func (c *Client) publishLostEvents(prefix string) {
	const maxLost, poll, publishTimeout = 8, 10 * time.Millisecond, 4 * time.Second
	m := c.m
	found, _, _ := m.opts.Directory.Clients(&store.ClientQuery{Prefix: prefix, Limit: maxLost})
	deadline := time.Now().Add(max(eventHandoff-c.age(), eventTimeout))
	for _, earlier := range found {
		var own bool
		m.eventWills.update(func() { _, own = m.eventWills.holders[earlier.Client] })
		if own {
			continue
		}
		s, _ := m.opts.Store.Load(earlier.Client)
		for s != nil && s.Will != nil && s.ConnectedElsewhere && !c.hasEnded() {
			if !syncutil.SleepWithin(context.Background(), poll, deadline) {
				break
			}
			s, _ = m.opts.Store.Load(earlier.Client)
		}
		if s != nil && s.ConnectedElsewhere && c.hasEnded() { // the other connection may be newer
			continue
		}
		if s != nil && s.Will != nil {
			m.wills.PublishEarly(store.PendingWill{Client: s.Client, Will: s.Will})
		}
		_ = m.wills.Await(earlier.Client, publishTimeout, nil) // a failure has been logged
	}
}

// discardEventWill is called once the connection's own disconnect event is in the store, or if the
// connection was not accepted.
func (c *Client) discardEventWill() {
	w, id := c.m.eventWills, ""
	w.update(func() {
		id = w.byClient[c]
		delete(w.byClient, c)
	})
	if id != "" {
		c.m.releaseEventWill(id)
	}
}

func (m *Manager) releaseEventWill(id string) {
	var last bool
	m.eventWills.update(func() {
		m.eventWills.holders[id]--
		last = m.eventWills.holders[id] == 0
	})
	if last {
		eventWillRemoval{m, id}.start()
	}
}

// eventWillRemoval is the store.Completion for the removal of a hidden session.
type eventWillRemoval struct {
	m  *Manager
	id string
}

func (r eventWillRemoval) start() {
	r.m.opts.Store.Change(&store.Change{Kind: store.Remove, Client: r.id}, r, 0)
}

// Appended implements store.Completion.
func (r eventWillRemoval) Appended(_ uint64, _ store.Position, err error) {
	if errors.Is(err, store.ErrFull) || errors.Is(err, store.ErrUnavailable) {
		time.AfterFunc(r.m.opts.Limits.ProgressInterval, r.start)
		return
	}
	r.m.eventWills.update(func() { delete(r.m.eventWills.holders, r.id) })
}

// awaitEventWills waits briefly until the hidden sessions are gone, because the other nodes would
// otherwise publish a second disconnect event. A standalone store writes the removals as it closes.
func (m *Manager) awaitEventWills(ctx context.Context) {
	const timeout, poll = 2 * time.Second, 5 * time.Millisecond
	for began := time.Now(); m.opts.AwaitEvents && ctx.Err() == nil && time.Since(began) < timeout; time.Sleep(poll) {
		var left int
		m.eventWills.update(func() { left = len(m.eventWills.holders) })
		if left == 0 {
			return
		}
	}
}

// appendWill is the will.Options.Append callback.
func (m *Manager) appendWill(msg *store.Message, delay bool) error {
	if store.KindOf(msg.Client) == store.KindEvent && !msg.Withdrawn {
		msg.Publisher = (store.Publisher{})
		if m.opts.EventWills != nil {
			m.opts.EventWills.Complete(msg)
		}
	}
	return m.append(msg, delay)
}
