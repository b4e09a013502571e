package session

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// spreadFoundByRead is like spreadEverywhere, but can hide the fact until the next read.
type spreadFoundByRead struct {
	spreadEverywhere
	hidden atomic.Bool
}

// Spread implements store.Store.
func (s *spreadFoundByRead) Spread(q store.Queue) []store.Queue {
	if s.hidden.Load() {
		return nil
	}
	return s.spreadEverywhere.Spread(q)
}

// Read implements store.Store.
func (s *spreadFoundByRead) Read(from store.Position, q *store.Query, limit int) ([]store.Record, int64, int64, error) {
	s.hidden.Store(false)
	return s.spreadEverywhere.Read(from, q, limit)
}

// spreadScene is a broker whose queues share their topics.
type spreadScene struct {
	b      *broker
	pub    *client
	proxy  *javaProxy
	spread spreadFoundByRead
	late   [2]*lateQueue // for queues 0 and 1, which are known at first
	stalls *stalls
	resume func() // ends the stall of the reads
}

func newSpreadScene(t *testing.T) *spreadScene {
	useSeveralQueues(t)
	s := &spreadScene{}
	var layers [3]func(*broker)
	for q := range s.late {
		s.late[q], layers[q] = withLateQueue(topicIn(store.Queue(q)))
		s.late[q].there.Store(true)
	}
	s.stalls, layers[2] = withStalls(t)
	s.proxy, s.b = newJavaProxy(t, append(layers[:], wrapping(func(inner store.Store) store.Store {
		s.spread.Store = inner
		return &s.spread
	}))...)
	s.pub, _ = s.b.connect(mqtt.V5, "pub")
	return s
}

// fallBehind leaves the first message unread because the connection is full.
func (s *spreadScene) fallBehind() *client {
	sub, _ := s.b.connect(mqtt.V5, "sub")
	sub.subscribe("fair/#", 1)
	s.resume = s.stalls.stall("Read")
	sub.full.Store(true)
	s.pub.send(topicIn(0), "first", 1)
	return sub
}

// A session that has an unread message in one queue keeps the order of all queues that share its
// topics. No live message overtakes the backlog, and no page gets ahead of a live message.
func TestBacklogInOneOfSpreadQueues(t *testing.T) {
	// Each function leaves the first message unread in queue 0, and stalls the reads.
	for name, begin := range map[string]func(*spreadScene) *client{
		"full connection": (*spreadScene).fallBehind,
		"found by the read": func(s *spreadScene) *client {
			s.spread.hidden.Store(true)
			return s.fallBehind()
		},
		"migration":      (*spreadScene).migrate,
		"one new queue":  func(s *spreadScene) *client { return s.discover(s.late[0]) },
		"two new queues": func(s *spreadScene) *client { return s.discover(s.late[:]...) },
	} {
		for _, routerLags := range []bool{false, true} {
			testutil.Simulate(t, fmt.Sprint(name, "/routerLags=", routerLags), func(t *testing.T) {
				s := newSpreadScene(t)
				sub := begin(s)
				catchUp := func() {}
				if routerLags {
					catchUp = s.stalls.lag()
				}
				s.pub.send(topicIn(1), "second", 1)
				s.pub.send(topicIn(0), "third", 1)

				sub.makeRoom()
				s.resume()
				catchUp()
				sub.wantPublish(topicIn(0), "first", 1)
				sub.wantPublish(topicIn(1), "second", 1)
				sub.wantPublish(topicIn(0), "third", 1)
				sub.nothing()
			})
		}
	}
}

// migrate leaves the first message unread because the client has missed it on a Java proxy.
func (s *spreadScene) migrate() *client {
	s.proxy.setOffset(s.b, "sub", "fair/#", topicIn(0))
	s.pub.send(topicIn(0), "first", 1)
	sub, _ := s.b.connect(mqtt.V5, "sub", keep)
	s.resume = s.stalls.stall("Read")
	sub.subscribe("fair/#", 1)
	return sub
}

// discover leaves the first message unread because its queue appears after the session was resumed.
func (s *spreadScene) discover(late ...*lateQueue) *client {
	for _, l := range late {
		l.there.Store(false)
	}
	s.b.sleep("sub", "fair/#", 1)
	sub, _ := s.b.connect(mqtt.V5, "sub", keep)
	for _, l := range late {
		l.there.Store(true)
	}
	s.resume = s.stalls.stall("Read")
	s.pub.send(topicIn(0), "first", 1)
	return sub
}

// A resend that has to wait for its queue also delays the queues that share its topics, whether the
// session catches up in them or has only just subscribed to them.
func TestDeferredResendBlocksSpreadQueues(t *testing.T) {
	for _, filter := range []string{"fair/#", "$share/g/fair/#"} {
		testutil.Simulate(t, filter, func(t *testing.T) {
			useSeveralQueues(t)
			o, outage := withOutages()
			b := newBroker(t, outage, wrapping(func(s store.Store) store.Store { return spreadEverywhere{s} }))
			pub, _ := b.connect(mqtt.V5, "pub")
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe(filter, 2)
			pub.send(topicIn(0), "first", 2)
			sub.wantPublish(topicIn(0), "first", 2)
			sub.gone()

			o.set(0, true)
			sub, _ = b.connect(mqtt.V5, "sub", keep)
			if filter != "fair/#" {
				sub.edit(pub, "+fair/# -"+filter)
				<-time.After(cursor.RetryAfter + quiet) // the resend is deferred again
			}
			o.set(0, false)
			pub.send(topicIn(1), "second", 1)
			sub.wantPublish(topicIn(0), "first", 2)
			sub.wantPublish(topicIn(1), "second", 1)
		})
	}
}
