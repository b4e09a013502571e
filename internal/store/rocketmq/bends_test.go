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

// placesOf is where a node was handed payloads.
type placesOf struct {
	mu sync.Mutex
	at map[string]store.Position
}

func (p *placesOf) take(batch []store.Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range batch {
		p.at[string(batch[i].Payload)] = batch[i].Position
	}
}

func (p *placesOf) all() map[string]store.Position {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.at)
}

// A queue goes back. Nodes that had read what is gone, one that had not, and one that starts later give what comes then the same places, above all that were handed
// out, so that a session can go on at each of them. The registry that says so may have gone back as well.
func TestNodesAgreeOnAQueueThatWentBack(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Version: rocketmqtest.V540})
	var seen []*placesOf
	join := func() *Store {
		s, p := node(t, c), &placesOf{at: map[string]store.Position{}}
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
			testutil.Eventually(t, payload+" is taken", func() bool {
				done := testkit.NewAnswers(t)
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
	for round := range 2 { // the second time the first one's entry is in what is restored, and so is all else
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
						t.Errorf("%s is at %v on node %d, at %v on the first", payload, at, n, want)
					}
				}
				if want.Offset <= highest {
					t.Errorf("%s is at %v, and something that is gone at %d", payload, want, highest)
				}
			}
		}
	}
}
