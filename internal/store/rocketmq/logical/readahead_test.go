package logical

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

func TestPullersShareTheReadAhead(t *testing.T) {
	l, q := &Logs{opts: Options{CacheBytes: 600}, stats: new(Stats)}, new(Log)
	// The cache answers all pulls, so no broker is needed.
	cached := new(sharedPull)
	cached.response.NextOffset = pullBlockSize
	l.pulls.known = map[blockKey][]*sharedPull{{q: q}: {cached}}
	fallBehind := func(want int) *Puller {
		t.Helper()
		p := &Puller{L: l, Q: q, Share: true}
		p.Advance(&remoting.PullResult{NextOffset: 1, MaxOffset: 100, Body: make([]byte, 100)}, 1)
		if len(p.inFlight) != want {
			t.Fatalf("%d pulls are in flight, want %d", len(p.inFlight), want)
		}
		return p
	}
	first, second := fallBehind(pullAhead), fallBehind(2)
	fallBehind(0)
	first.Jump(50)
	fallBehind(pullAhead).Discard()
	second.Advance(&remoting.PullResult{NextOffset: 9, MaxOffset: 100}, 8) // a mispredicted offset
	if left := l.ahead.Load(); left != 0 {
		t.Errorf("%d bytes are still reserved", left)
	}
}
