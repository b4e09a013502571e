package sessionlog

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestChosenForSkipsNodesWithoutTheFeature(t *testing.T) {
	const needed = store.FeatureRenewals
	outranked := 0
	for nodes := 1; nodes <= 4; nodes++ {
		for old := range uint64(8) {
			w := newWorld(t, nodes)
			for q := range worldQueues {
				w.appendHeartbeatOf(otherNode+old, q, store.Version(needed-1), 0)
			}
			w.settle()

			chosen := 0
			for _, n := range w.nodes {
				if !n.c.ChosenFor(needed) {
					continue
				}
				chosen++
				if !n.c.Chosen(strconv.Itoa(int(needed))) {
					outranked++
				}
			}
			if chosen != 1 {
				t.Errorf("%d of %d nodes are chosen beside the old node %d", chosen, nodes, otherNode+old)
			}
		}
	}
	if outranked == 0 {
		t.Error("no old node had the highest weight, so this test proves nothing")
	}
}

// The client may return to another node at any point, even after the record has been sent.
func TestChangeOffline(t *testing.T) {
	for _, visit := range []string{"never", "before", "unread", "while the record is in flight"} {
		testutil.Simulate(t, visit, func(t *testing.T) {
			w := newWorld(t, 2)
			a, b := w.nodes[0], w.nodes[1]
			visitB := func() {
				b.connect("dev", store.Change{Expiry: 3600})
				for w.read(b) {
				}
				b.change(detach("dev", 1))
				for w.read(b) {
				}
			}
			visitB()
			w.settle()
			revision, err := a.c.Revision("dev")
			testutil.Must(t, err)

			switch visit {
			case "before":
				visitB()
				w.settle()
			case "unread":
				visitB()
			}
			a.delaying = true
			result, changes := make(chan error, 1), []store.Change{subscribe("", "a"), subscribe("", "b")}
			go func() { result <- a.c.ChangeOffline(t.Context(), "dev", revision, changes) }()
			synctest.Wait()
			if visit == "while the record is in flight" {
				visitB()
			}
			a.release()
			w.settle()

			wantErr, want := store.ErrTakenOver, 0
			if visit == "never" {
				wantErr, want = nil, len(changes)
			}
			if err := <-result; !errors.Is(err, wantErr) {
				t.Errorf("ChangeOffline returned %v, want %v", err, wantErr)
			}
			s, err := b.c.Load("dev")
			testutil.Must(t, err)
			if len(s.Subscriptions) != want || s.Connected || s.ExpiresAt != detach("dev", 1).ExpiresAt {
				t.Errorf("want an offline session with %d subscriptions, got %+v", want, s)
			}
			w.mustAgree("dev")
		})
	}
}
