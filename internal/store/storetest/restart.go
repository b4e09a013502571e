package storetest

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// interval is a range of times in Unix milliseconds, including both ends.
type interval struct{ from, to int64 }

// reopen closes the store and opens it again.
func (f *fixture) reopen() {
	f.Helper()
	f.restart(f.close, 0)
}

// crash crashes the store and opens it again.
func (f *fixture) crash() {
	f.Helper()
	f.restart(f.backend.Crash, f.backend.FenceAfter)
}

// restart notes when the store may take its connections for lost, which is no earlier than delay
// after the stop. That is a single moment if the store follows the test clock.
func (f *fixture) restart(stop func(), delay time.Duration) {
	f.Helper()
	now := f.millis
	if f.backend.Shared {
		now = f.stamp
	}

	f.lost.from = now() + delay.Milliseconds()
	stop()
	f.store = nil
	f.open()
	f.lost.to = now()
}

// lostAt returns the time from which the store counts the expiry or the will delay of a session
// that was connected at the last restart. It fails the test if that is not within the restart.
func (f *fixture) lostAt(client string) int64 {
	f.Helper()
	at, s := f.lost.to, f.load(client)
	switch {
	case s == nil:
		f.Fatalf("the session %q did not survive the restart", client)
	case s.Expiry != neverExpires:
		at = s.ExpiresAt - 1000*int64(s.Expiry)
	case s.Will != nil:
		at = s.WillAt - 1000*int64(s.Will.Delay)
	}
	if at < f.lost.from || at > f.lost.to {
		f.Fatalf("the connection of %q counts as lost at %d, want %d to %d: %+v", client, at, f.lost.from, f.lost.to, s)
	}
	return at
}

// expectExpiry checks when a session expires, both in Load and in the list for operators.
func (f *fixture) expectExpiry(step, client string, want int64) {
	f.Helper()
	if s := f.load(client); s == nil || s.ExpiresAt != want {
		f.Errorf("%s: the session is %+v, want it to expire at %d", step, s, want)
	}
	found, _, err := f.raw.Clients(&store.ClientQuery{Prefix: client, Limit: 10})
	if err != nil || len(found) != 1 || found[0].ExpiresAt != want || found[0].ConnectedElsewhere {
		f.Errorf("%s: %q is listed as %+v (error %v), want it to expire at %d", step, client, found, err, want)
	}
}

func testConnectedDuringCrash(f *fixture) {
	f.connect(30, "thirty", "detached")
	f.connect(3600, "back")
	f.connect(neverExpires, "never")
	f.connectWithWill("zero", 0, &store.Will{ID: 1, Topic: "w"}) // stored only for its will
	f.change(store.Change{Kind: store.Detach, Client: "detached", Expiry: 30, ExpiresAt: f.millis()})
	f.expectExpiry("connected", "thirty", 0)
	f.clock.Advance(40 * time.Second)
	f.crash()

	due := f.lostAt("thirty") + 30_000
	f.expectExpiry("crashed", "thirty", due)
	f.expectExpiry("crashed", "back", f.lostAt("back")+3_600_000)
	f.expectExpiry("crashed", "never", 0)
	for _, id := range []string{"thirty", "zero", "never", "back"} {
		if !f.load(id).Connected {
			f.Errorf("%s is no longer marked as connected", id)
		}
	}
	if s := f.load("detached"); s.Connected || s.SentUpTo != nil {
		f.Errorf("a detached session is connected, or has SentUpTo: %+v", s)
	}

	f.connect(3600, "back")
	f.expectExpiry("reconnected", "back", 0)
	f.expired(f.lostAt("zero"), "detached", "zero")
	f.expired(due-1, "detached", "zero")
	f.expired(due, "detached", "thirty", "zero")
	f.expired(due+7_200_000, "detached", "thirty", "zero")

	f.crash()
	f.expectExpiry("crashed again", "thirty", due)
}

// Without a Detach, any message from before the crash may have been sent to the client.
func testSentBeforeCrash(f *fixture) {
	f.connect(3600, "c")
	f.change(store.Change{Kind: store.Subscribe, Client: "c", Subscription: store.Subscription{Filter: f.path("t"), QoS: 1}})
	last := f.append(store.Message{Topic: "t", QoS: 1})
	f.crash()

	covers := func(p store.Position) bool { return p.Queue == last.Queue && p.Offset > last.Offset }
	if s := f.load("c"); !f.backend.ManyQueues && !slices.ContainsFunc(s.SentUpTo, covers) {
		f.Errorf("SentUpTo %v of the loaded session does not cover %v", s.SentUpTo, last)
	}
	if s := f.connectWithWill("c", 3600, nil); s == nil || !slices.ContainsFunc(s.SentUpTo, covers) {
		f.Errorf("SentUpTo of %+v does not cover %v, which was written before the crash", s, last)
	}
}
