package peers

import (
	"context"
	"encoding/json"
	"maps"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

const (
	// Interval is the time between two announcements of a node while nothing changes.
	Interval = 5 * time.Second
	// minInterval is the shortest such time.
	minInterval = 200 * time.Millisecond

	// MaxNodes is the number of other nodes that are tracked. Further ones are ignored.
	MaxNodes = 1024
	// forgetAfter is how long a silent node counts toward MaxNodes.
	forgetAfter = 5 * time.Minute
)

// Announcement is what another node has said about itself.
type Announcement struct {
	Instance uint64          // identifies one run of the node
	Node     uint64          // its current Options.Self
	Last     bool            // it has closed its Exchange
	Status   json.RawMessage // its Options.Status
}

// peer is an instance that has announced itself.
type peer struct {
	node    uint64
	lastID  uint64
	heardAt time.Time
	closed  bool
	clock   remoteClock
}

// Announce asks for an announcement before the next regular one. It does not block.
func (e *Exchange) Announce() { syncutil.Wake(e.announce) }

// keepAnnouncing follows any news with a few quick repeats, because a frame can be lost.
func (e *Exchange) keepAnnouncing() {
	for interval := minInterval; e.ctx.Err() == nil; {
		ctx, cancel := context.WithTimeout(e.ctx, Interval)
		e.sendAnnouncement(ctx, false)
		cancel()
		e.forgetSilentPeers()

		interval = min(3*interval, Interval)
		syncutil.Sleep(e.ctx, minInterval)
		select {
		case <-e.ctx.Done():
		case <-e.announce:
			interval = minInterval
		case <-time.After(interval - minInterval):
		}
	}
}

func (e *Exchange) sendAnnouncement(ctx context.Context, last bool) {
	status, err := json.Marshal(e.opts.Status())
	h := header{Kind: kindAnnouncement, From: e.instance, ID: e.lastID.Add(1)}
	frame := encodeFrame(h, announcementBody{Node: e.opts.Self(), Clock: e.clock.now(), Last: last, Status: status})
	if err != nil || frame == nil {
		e.stats.Dropped.Add(1)
		return
	}
	_ = e.opts.Channel.Send(ctx, frame) // The channel reports its own failures.
}

func (e *Exchange) forgetSilentPeers() {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.peers, func(_ uint64, p *peer) bool { return time.Since(p.heardAt) > forgetAfter })
}

func (e *Exchange) receiveAnnouncement(h header, body []byte) bool {
	var a announcementBody
	if !decodeBody(h, body, &a) {
		return false
	}

	e.heardMu.Lock()
	defer e.heardMu.Unlock()
	if e.ctx.Err() == nil && e.updatePeer(h, &a) {
		e.opts.Heard(Announcement{Instance: h.From, Node: a.Node, Last: a.Last, Status: a.Status})
	}
	return true
}

// updatePeer reports whether an announcement is the newest of its sender.
func (e *Exchange) updatePeer(h header, a *announcementBody) bool {
	e.mu.Lock()
	defer e.mu.Unlock()

	p := e.peers[h.From]
	if p == nil {
		if len(e.peers) >= MaxNodes {
			e.stats.Dropped.Add(1)
			return false
		}
		p = &peer{}
		e.peers[h.From] = p
		e.Announce() // A new node reads no history, so it does not know this one yet.
	}
	if h.ID <= p.lastID {
		return false
	}

	p.node, p.lastID, p.heardAt, p.closed = a.Node, h.ID, time.Now(), a.Last
	p.clock.observe(a.Clock, p.heardAt)
	return true
}
