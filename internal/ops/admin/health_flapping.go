package admin

import (
	"fmt"
	"maps"
	"net/url"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// A client is flapping if it connects flappingConnects times in a row, each within flappingGap of
// the previous time. A device that sleeps between its connections stays away for longer.
const (
	flappingConnects = 8
	flappingGap      = 7 * time.Second
	flappingHold     = 15 * time.Second // the problem clears this long after the last connect
	maxStreaks       = 50_000
)

// flapping finds the clients that keep reconnecting.
type flapping struct {
	mu      sync.Mutex
	streaks map[string]streak // by client ID
	// untracked counts the connects since the last purge that found the map full. A flapping client
	// returns soon, so it gets an entry after a purge.
	untracked int
}

// streak is a series of connects in quick succession.
type streak struct {
	first, last         int64 // Unix milliseconds
	connects, takeovers int32
}

func (f *flapping) observe(e *session.Event) {
	takeover := e.Kind == session.Disconnected && e.Ending.By == session.ByServer && e.Ending.Code == mqtt.SessionTakenOver
	if e.Kind != session.Connected && !takeover {
		return
	}
	id := truncateOwned(e.Client)
	f.mu.Lock()
	defer f.mu.Unlock()
	s, known := f.streaks[id]
	switch {
	case takeover && !known:
		return
	case takeover:
		s.takeovers++
	case !known && len(f.streaks) >= maxStreaks:
		f.untracked++
		return
	case !known || apart(e.At, s.last) > flappingGap:
		s = streak{first: e.At, last: e.At, connects: 1}
	default:
		s.last = e.At
		s.connects++
	}
	f.streaks[id] = s
}

// purge forgets the streaks that have ended.
func (f *flapping) purge(now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.untracked = 0
	maps.DeleteFunc(f.streaks, func(_ string, s streak) bool { return s.isOver(now) })
	if len(f.streaks) == 0 {
		f.streaks = map[string]streak{} // release the memory of a connect storm
	}
}

func (s streak) isOver(now time.Time) bool {
	return apart(now.UnixMilli(), s.last) > flappingHold
}

// apart returns the distance between two wall times, so that setting the clock back also ends a
// streak.
func apart(a, b int64) time.Duration { return (time.Duration(a-b) * time.Millisecond).Abs() }

func (s streak) isFlapping(now time.Time) bool {
	return s.connects >= flappingConnects && !s.isOver(now)
}

// of returns a client's streak, and whether the client is flapping.
func (f *flapping) of(id string, now time.Time) (streak, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.streaks[truncate(id)]
	return s, s.isFlapping(now)
}

func (f *flapping) problems(now time.Time) []Problem {
	f.mu.Lock()
	defer f.mu.Unlock()
	var worst streak
	id, n := "", 0
	for client, s := range f.streaks {
		if !s.isFlapping(now) {
			continue
		}
		n++
		if s.connects > worst.connects || (s.connects == worst.connects && client < id) {
			id, worst = client, s
		}
	}
	if n == 0 {
		return nil
	}
	text := fmt.Sprintf("client %q%s keeps reconnecting: %s", id, andOthers(n, "client"), worst)
	if f.untracked > 0 {
		text += fmt.Sprintf("; %s of further clients could not be tracked", plural(f.untracked, "connect"))
	}
	p := health.Flapping.New(text).WithHint(worst.remedy()).About(health.ClientSubject, id)
	return []Problem{p.WithLink("/activity?client=" + url.QueryEscape(id))}
}

func (s streak) String() string {
	return fmt.Sprintf("%d connects in %s", s.connects, seconds(time.Duration(s.last-s.first)*time.Millisecond))
}

// duplicateIDRemedy names both causes of a takeover, because the node cannot tell them apart.
const duplicateIDRemedy = "either two clients use this ID, or one reconnects before its previous connection has closed: " +
	"give each client a unique ID"

func (s streak) remedy() string {
	if 2*s.takeovers >= s.connects {
		return duplicateIDRemedy
	}
	return "the client's events show who closed each connection, and why; flappingLimit bans such clients"
}
