package admin

import (
	"fmt"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// churnHint is the hint of a disconnect that belongs to a series.
const churnHint = "one of a series of short connections from this address, with changing client IDs"

// churn finds the clients that flap with a new ID for each connection, as many libraries do by
// default. Such a client can only be recognized by its address and user, which other clients may
// share. A connection therefore counts only if it had no persistent session, ended quickly and
// without DISCONNECT, and did not overlap with the previous one. That excludes scripts that run
// mosquitto_pub in a loop, and a network failure that hits a whole site at once.
type churn struct {
	mu     sync.Mutex
	series map[origin]churnSeries
}

type origin struct {
	host netip.Addr
	user string
}

type churnSeries struct {
	streak
	ended  int64  // when the last connection ended, in Unix milliseconds
	client string // its client ID
}

// observe reports whether e is the end of a connection of a flapping client.
func (c *churn) observe(e *session.Event) bool {
	if e.Kind != session.Disconnected || e.Ending.By == session.ByClient || e.Expiry != 0 || apart(e.At, e.Connected) > flappingGap {
		return false
	}
	from, id := origin{e.Peer.Addr.Addr(), truncateOwned(e.Principal)}, truncateOwned(e.Client)
	c.mu.Lock()
	defer c.mu.Unlock()
	s, known := c.series[from]
	switch {
	case !known && len(c.series) >= maxStreaks: // a flapping client gets an entry after a purge
		return false
	case !known || id == s.client || e.Connected < s.ended-maxOverlap || apart(e.Connected, s.last) > flappingGap:
		s.streak = streak{first: e.Connected}
	}
	s.last, s.ended, s.client = e.Connected, e.At, id
	s.connects++
	c.series[from] = s
	return s.connects >= flappingConnects
}

// maxOverlap is how many milliseconds the node may take to notice that a connection has ended.
const maxOverlap = 20

// purge forgets the series that have ended.
func (c *churn) purge(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.series, func(_ origin, s churnSeries) bool { return s.isOver(now) })
	if len(c.series) == 0 {
		c.series = map[origin]churnSeries{} // release the memory of a connect storm
	}
}

func (c *churn) problems(now time.Time) []Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	var worst churnSeries
	var from origin
	n := 0
	for o, s := range c.series {
		if !s.isFlapping(now) {
			continue
		}
		n++
		if s.connects > worst.connects || (s.connects == worst.connects && o.host.Less(from.host)) {
			from, worst = o, s
		}
	}
	if n == 0 {
		return nil
	}
	text := fmt.Sprintf("connections from %s%s keep ending without DISCONNECT: %s, with changing client IDs such as %q",
		from.host, andOthers(n, "source"), worst.streak, worst.client)
	return []Problem{health.ShortConnections.New(text).WithLink("/activity?what="+disconnected).About(health.ClientSubject, worst.client)}
}
