package admin

import (
	"cmp"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// Busy is a connected client with what it does now.
type Busy struct {
	ID             string  `json:"id"`
	User           string  `json:"user,omitempty"`
	Received       float64 `json:"received" doc:"Messages a second that the client publishes."`
	Sent           float64 `json:"sent" doc:"Messages a second that it is sent."`
	Lag            int64   `json:"lag" doc:"Records of the log that it is behind the end."`
	Unacknowledged int     `json:"unacknowledged"`
	Window         int     `json:"window"`
	Full           bool    `json:"full"`
}

// Values of by, in Top.
const (
	ByLag            = "lag"
	ByReceived       = "received"
	BySent           = "sent"
	ByUnacknowledged = "unacknowledged"
)

const (
	walkAgain  = time.Second      // how old an answer to Top may be
	forgetWalk = 30 * time.Second // without a question, after which counts are not kept any more
)

// walk is what the last look at all clients has shown.
type walk struct {
	at     time.Time
	all    []Busy
	counts map[*session.Client]counts
	forget *time.Timer
}

type counts struct{ received, sent int64 }

// Top lists the clients of this node that are first by one of the constants above, at most MostListed. Those where it is 0 are left out. Rates are those since the last
// question but one second ago, and the average of the connection when nobody has asked lately.
func (a *Admin) Top(by string, limit int) []Busy {
	value := func(b *Busy) float64 { return float64(b.Lag) }
	switch by {
	case ByReceived:
		value = func(b *Busy) float64 { return b.Received }
	case BySent:
		value = func(b *Busy) float64 { return b.Sent }
	case ByUnacknowledged:
		value = func(b *Busy) float64 { return float64(b.Unacknowledged) }
	}
	limit = min(max(limit, 0), MostListed)
	first := make([]Busy, 0, limit+1)
	for _, b := range a.lookAtAll() {
		v := value(&b)
		if v <= 0 || len(first) == limit && (limit == 0 || v <= value(&first[limit-1])) {
			continue
		}
		at, _ := slices.BinarySearchFunc(first, v, func(b Busy, v float64) int { return cmp.Compare(v, value(&b)) })
		first = slices.Insert(first, at, b)
		first = first[:min(len(first), limit)]
	}
	return first
}

// lookAtAll looks at every connected client, at most once a second. The result is shared: it must not be changed.
func (a *Admin) lookAtAll() []Busy {
	a.walking.Lock()
	defer a.walking.Unlock()
	now := time.Now()
	w := &a.walk
	if w.forget != nil {
		w.forget.Stop()
	}
	w.forget = time.AfterFunc(forgetWalk, a.forgetWalk)
	if now.Sub(w.at) < walkAgain {
		return w.all
	}
	clients := a.opts.Sessions.Clients()
	all, seen := make([]Busy, 0, len(clients)), make(map[*session.Client]counts, len(clients))
	for _, c := range clients {
		s, is := c.State()
		if !is {
			continue
		}
		before, known := w.counts[c]
		since := w.at
		if !known {
			since = s.Connected
		}
		seconds := max(now.Sub(since).Seconds(), 1)
		seen[c] = counts{s.Received, s.Sent}
		all = append(all, Busy{
			ID: s.Client, User: s.Principal, Lag: s.Lag, Unacknowledged: s.Unacknowledged, Window: s.Window, Full: s.Full,
			Received: float64(s.Received-before.received) / seconds, Sent: float64(s.Sent-before.sent) / seconds,
		})
	}
	w.at, w.all, w.counts = now, all, seen
	return all
}

func (a *Admin) forgetWalk() {
	a.walking.Lock()
	defer a.walking.Unlock()
	a.walk = walk{}
}
