package sessionlog

import (
	"errors"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A client visits another node between the lookup of the revision and the removal. It does not
// matter whether the removing node has read the visit by then.
func TestRemovalOfARevision(t *testing.T) {
	for name, hasRead := range map[string]bool{"current view": true, "stale view": false} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			a, b := w.nodes[0], w.nodes[1]
			visit := func() {
				b.connect("dev", store.Change{Expiry: 3600})
				for w.read(b) {
				}
				left := b.change(detach("dev", 1))
				for w.read(b) {
				}
				left.mustSucceed(t)
			}
			lookUp := func() store.Change {
				w.settle()
				revision, err := a.c.Revision("dev")
				testutil.Must(t, err)
				return store.Change{Kind: store.Remove, Client: "dev", Revision: revision}
			}

			visit()
			outdated := lookUp()
			visit()
			if hasRead {
				w.settle()
			}
			refused := a.change(outdated)
			w.settle()
			refused.mustFail(t, store.ErrTakenOver)
			if b.c.Sessions() != 1 {
				t.Fatal("the session was removed")
			}

			accepted := a.change(lookUp())
			w.settle()
			accepted.mustSucceed(t)
			if b.c.Sessions() != 0 {
				t.Error("the session was not removed")
			}
		})
	}
}

// A connect record with a revision does not take over a client that has just connected elsewhere.
func TestConnectOfARevision(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	revision, err := a.c.Revision("dev")
	testutil.Must(t, err)
	b.connect("dev", store.Change{Expiry: 3600})
	for w.read(b) {
	}

	refused := a.connect("dev", store.Change{Expiry: 3600, Revision: revision})
	w.settle()
	if !errors.Is(refused.err, store.ErrTakenOver) {
		t.Errorf("Connect returned %v", refused.err)
	}
	if n := b.c.Stats().Taken.Load(); n != 0 {
		t.Errorf("the client was taken over %d times", n)
	}
}
