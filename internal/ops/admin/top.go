package admin

import (
	"cmp"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// Busy describes the current load of a connected client.
type Busy struct {
	ID             string  `json:"id" doc:"The client ID."`
	User           string  `json:"user,omitempty" doc:"The authenticated user. Absent if there is none."`
	Received       float64 `json:"received" doc:"Messages per second that the client publishes."`
	Sent           float64 `json:"sent" doc:"Messages per second that are sent to the client."`
	Lag            int64   `json:"lag" doc:"How far the client is behind the end of the log, in records."`
	Unacknowledged int     `json:"unacknowledged" doc:"QoS 1 and 2 messages that the client has not acknowledged yet."`
	Window         int     `json:"window" doc:"The maximum number of unacknowledged messages."`
	Full           bool    `json:"full" doc:"The client is reading too slowly, so its QoS 0 messages are dropped and its other messages wait."`
	NodeID         string  `json:"nodeId,omitempty" doc:"In a cluster, the ID of the node that the client is connected to."`
	NodeName       string  `json:"nodeName,omitempty" doc:"In a cluster, the name of that node."`
}

// The sort keys that Top accepts.
const (
	ByLag            = "lag"
	ByReceived       = "received"
	BySent           = "sent"
	ByUnacknowledged = "unacknowledged"
)

const (
	scanInterval = time.Second      // how long the result of a scan is reused
	scanIdleTime = 30 * time.Second // idle time after which the last scan is discarded
)

// scan is the result of the last scan of all connected clients.
type scan struct {
	at      time.Time
	all     []Busy
	counts  map[*session.Client]counts
	discard *time.Timer
}

type counts struct{ received, sent int64 }

// localTop returns up to limit clients of this node that rank highest by the given sort key. It
// omits clients whose value is 0, and caps limit at MaxPageSize.
//
// Rates cover the time since the previous scan, which is at least a second. If there was no recent
// scan, they are averages over the whole connection.
func (a *Admin) localTop(by string, limit int) []Busy { return busiest(a.scanClients(), by, limit) }

func busiest(all []Busy, by string, limit int) []Busy {
	value := func(b *Busy) float64 { return float64(b.Lag) }
	switch by {
	case ByReceived:
		value = func(b *Busy) float64 { return b.Received }
	case BySent:
		value = func(b *Busy) float64 { return b.Sent }
	case ByUnacknowledged:
		value = func(b *Busy) float64 { return float64(b.Unacknowledged) }
	}
	limit = min(max(limit, 0), MaxPageSize)
	first := make([]Busy, 0, limit+1)
	for _, b := range all {
		v := value(&b)
		if v <= 0 || (len(first) == limit && (limit == 0 || v <= value(&first[limit-1]))) {
			continue
		}
		at, _ := slices.BinarySearchFunc(first, v, func(b Busy, v float64) int { return cmp.Compare(v, value(&b)) })
		first = slices.Insert(first, at, b)
		first = first[:min(len(first), limit)]
	}
	return first
}

// scanClients returns the load of every connected client. It scans at most once per second. The
// result is shared, so the caller must not modify it.
func (a *Admin) scanClients() []Busy {
	a.scanMu.Lock()
	defer a.scanMu.Unlock()
	now := time.Now()
	w := &a.scan
	if w.discard != nil {
		w.discard.Stop()
	}
	w.discard = time.AfterFunc(scanIdleTime, a.discardScan)
	if now.Sub(w.at) < scanInterval {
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

func (a *Admin) discardScan() {
	a.scanMu.Lock()
	defer a.scanMu.Unlock()
	a.scan = scan{}
}
