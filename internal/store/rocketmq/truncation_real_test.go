//go:build long

package rocketmq

import (
	"fmt"
	"maps"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// positionSink records the position at which a node received each payload.
type positionSink struct {
	mu sync.Mutex
	at map[string]store.Position
}

func (p *positionSink) take(batch []store.Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range batch {
		p.at[string(batch[i].Payload)] = batch[i].Position
	}
}

func (p *positionSink) all() map[string]store.Position {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.at)
}

// After a queue is truncated, all nodes assign the same positions to new messages, so that a
// session can resume on any node. The new positions are higher than all earlier ones. This holds
// both for nodes that had read the lost messages and for nodes that start later, even if the
// registry was truncated too.
func TestNodesAgreeOnPositionsAfterTruncation(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{})
	var seen []*positionSink
	join := func() *Store {
		s, p := openNode(t, c), &positionSink{at: map[string]store.Position{}}
		s.Start(store.Events{Records: p.take})
		if _, err := s.Watch("back/#"); err != nil {
			t.Fatal(err)
		}
		seen = append(seen, p)
		return s
	}
	one := join()
	join()
	publish := func(what string) {
		t.Helper()
		for i := range 10 {
			payload := fmt.Sprint(what, " ", i)
			testutil.Eventually(t, payload+" is accepted", func() bool {
				done := testkit.NewResults(t)
				one.Append(&store.Message{Topic: "back/x", Payload: []byte(payload), QoS: 1}, done, 0)
				return done.Wait(1)[0].Err == nil
			})
			for n, p := range seen {
				testutil.Eventually(t, fmt.Sprint("node ", n, " has ", payload), func() bool { _, has := p.all()[payload]; return has })
			}
		}
	}
	publish("kept")
	b := c.Broker(0)
	// In the second round, the restored store includes the note about the first truncation.
	for round := range 2 {
		testutil.Must(t, b.Kill())
		snapshot, err := b.SnapshotStore()
		testutil.Must(t, err)
		testutil.Must(t, b.Start())
		publish(fmt.Sprint("lost ", round))
		highest := int64(0)
		for _, at := range seen[0].all() {
			highest = max(highest, at.Offset)
		}
		testutil.Must(t, b.Kill())
		testutil.Must(t, b.RestoreStore(snapshot))
		testutil.Must(t, b.Start())
		publish(fmt.Sprint("first ", round))
		join()
		publish(fmt.Sprint("then ", round))
		for _, what := range []string{"first ", "then "} {
			for i := range 10 {
				payload := fmt.Sprint(what, round, " ", i)
				want := seen[0].all()[payload]
				for n, p := range seen {
					if at, has := p.all()[payload]; has && at != want {
						t.Errorf("%s is at %v on node %d, but at %v on the first node", payload, at, n, want)
					}
				}
				if want.Offset <= highest {
					t.Errorf("%s is at %v, which is not above the lost message at %d", payload, want, highest)
				}
			}
		}
	}
}
