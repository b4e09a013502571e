//go:build long

package rocketmq

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// serveSession connects a client on the node and subscribes it to topic. It returns the
// subscription's start positions.
func serveSession(t *testing.T, node *Store, client, topic string) (start []store.Position) {
	t.Helper()
	if _, err := node.Connect(&store.Change{Kind: store.Connect, Client: client, Expiry: 3600}); err != nil {
		t.Fatal(err)
	}
	start, err := node.Watch(topic)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []*store.Change{
		{Kind: store.Subscribe, Client: client, Subscription: store.Subscription{Filter: topic, QoS: 1, Start: start}},
		{Kind: store.Progress, Client: client, Cursor: start, Follows: true},
	} {
		done := testkit.NewResults(t)
		node.Change(c, done, 0)
		if a := done.Wait(1)[0]; a.Err != nil {
			t.Fatal(a.Err)
		}
	}
	return start
}

// In a handoff, the new node receives the SentUpTo positions that the previous node recorded.
func TestHandoffKeepsSentUpTo(t *testing.T) {
	c := rocketmqtest.Shared(t)
	here, there := openNode(t, c), openNode(t, c)
	topic := freshName(t, "handover")
	client := topic
	first := sendOne(t, here, topic)
	start := serveSession(t, here, client, topic)
	sent := []store.Position{{Queue: first.Queue, Offset: 1000}}
	here.Start(store.Events{OwnerChanged: func(string) {
		here.Change(&store.Change{Kind: store.Detach, Client: client, Expiry: 3600, Cursor: start, SentUpTo: sent}, nil, 0)
	}})
	old, err := there.Connect(&store.Change{Kind: store.Connect, Client: client, Expiry: 3600})
	if err != nil {
		t.Fatal(err)
	}
	if old == nil || fmt.Sprint(old.SentUpTo) != fmt.Sprint(sent) {
		t.Errorf("the session is %+v, want SentUpTo %v", old, sent)
	}
}

// After a forced takeover, the new node must assume that the previous node sent every message
// stored up to the takeover. This includes messages stored after the new node began to read the
// queue.
func TestForcedTakeover(t *testing.T) {
	c := rocketmqtest.Shared(t)
	here, there := openNode(t, c), openNode(t, c)
	topic := freshName(t, "taken")
	client := topic
	sendOne(t, here, topic)
	serveSession(t, here, client, topic)
	if _, err := there.Watch(topic); err != nil {
		t.Fatal(err)
	}
	last := sendOne(t, here, topic)
	old, err := there.Connect(&store.Change{Kind: store.Connect, Client: client, Expiry: 3600})
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range old.SentUpTo {
		if p.Queue == last.Queue && p.Offset > last.Offset {
			return
		}
	}
	t.Errorf("SentUpTo is %v, but %v may have been sent", old.SentUpTo, last)
}

// After a forced takeover, SentUpTo also lists unreachable queues, with an unknown end offset. The
// session finds the end offset later by searching the queue for a timestamp in the future.
func TestForcedTakeoverWithUnavailableQueue(t *testing.T) {
	c := rocketmqtest.Shared(t)
	here, there := openNode(t, c), openNode(t, c)
	topic := freshName(t, "away")
	client := topic
	last := sendOne(t, here, topic)
	const noRoute store.Queue = 1
	cursor := append(serveSession(t, here, client, topic), store.Position{Queue: noRoute, Offset: 5})
	done := testkit.NewResults(t)
	here.Change(&store.Change{Kind: store.Progress, Client: client, Cursor: cursor}, done, 0)
	testutil.Must(t, done.Wait(1)[0].Err)
	old, err := there.Connect(&store.Change{Kind: store.Connect, Client: client, Expiry: 3600})
	testutil.Must(t, err)
	if want := (store.Position{Queue: noRoute, Offset: store.UnknownEnd}); !slices.Contains(old.SentUpTo, want) {
		t.Errorf("SentUpTo is %v, which lacks %v", old.SentUpTo, want)
	}
	testutil.Eventually(t, "a search for a future time finds the end of the queue", func() bool {
		end, err := there.At(last.Queue, time.Now().Add(time.Minute).UnixMilli())
		return err == nil && end == last.Offset+1
	})
}

// sendOne appends a message and returns its position.
func sendOne(t *testing.T, s *Store, topic string) store.Position {
	t.Helper()
	done := testkit.NewResults(t)
	s.Append(&store.Message{Topic: topic, Payload: []byte("x"), QoS: 1}, done, 0)
	a := done.Wait(1)[0]
	if a.Err != nil {
		t.Fatal(a.Err)
	}
	return a.At
}
