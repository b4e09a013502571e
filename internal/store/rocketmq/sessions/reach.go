package sessions

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A node that cannot use a broker does not know whether the broker has failed or only its own path.
// It asks the other nodes through its heartbeats, which still travel over the other brokers:
//
//  1. It lists the broker as failing.
//  2. Each other node then reads and writes that broker, and lists it as working if that succeeds.
//  3. The node is impaired if such a node can also use every broker that it can use itself.
//
// Only a success after the complaint counts, so a node that is slow to notice a general outage
// confirms nothing. Neither does one that has just recovered from it. The best-connected nodes
// never find a better one, so some node always keeps serving.

const (
	maxReachPeers   = 1024 // further nodes are ignored
	maxReachBrokers = 1024 // in one list; a longer one is malformed
)

// reachStatus is what a node announces. Brokers are identified by cluster.Broker.LogID.
type reachStatus struct {
	failing, working []uint64
	// idle means that the process takes no clients, because it is starting, leaving, or only runs
	// an import or export. Version 0.6 neither writes nor reads it.
	idle bool
}

func (s reachStatus) encode() (b []byte) {
	for _, list := range [][]uint64{s.failing, s.working} {
		b = binary.AppendUvarint(b, uint64(len(list)))
		for _, id := range list {
			b = binary.AppendUvarint(b, id)
		}
	}
	if s.idle {
		b = append(b, 1)
	}
	return b
}

func parseReachStatus(b []byte) (s reachStatus, ok bool) {
	d := view.Decoder{B: b}
	for _, list := range []*[]uint64{&s.failing, &s.working} {
		n := d.Uint()
		if n > maxReachBrokers {
			return s, false
		}
		for ; n > 0 && d.Err == nil; n-- {
			*list = append(*list, d.Uint())
		}
	}
	s.idle = len(d.B) > 0 && d.B[0]&1 != 0
	return s, d.Err == nil
}

// isBetterThan reports whether s can use every broker that other can, and at least one more.
func (s reachStatus) isBetterThan(other reachStatus) bool {
	return len(s.failing) < len(other.failing) &&
		!slices.ContainsFunc(s.failing, func(id uint64) bool { return !slices.Contains(other.failing, id) })
}

type peerReach struct {
	reachStatus
	seq    uint64
	readAt time.Time
}

type brokerReach struct {
	usableSince time.Time // since when it has been registered and not failing, plus any skew
	doubtedAt   time.Time // since when other nodes have listed it as failing; zero if none does
}

// reach decides whether this node alone is impaired. It has no clock, lock or I/O.
type reach struct {
	timeout time.Duration // nodeTimeout
	skew    time.Duration // how much later other nodes may find a broker; see proxySkew
	peers   map[uint64]peerReach
	usable  map[uint64]brokerReach

	status     reachStatus // to be announced
	lost       string      // the name of the broker because of which this node is impaired, or ""
	impairedAt time.Time
}

func newReach(timeout time.Duration) *reach {
	return &reach{timeout: timeout, peers: map[uint64]peerReach{}}
}

// hear records the status in a heartbeat of another node. The sequence number exposes the old
// heartbeats that are read when a broker returns.
func (r *reach) hear(process, seq uint64, status []byte, now time.Time) {
	last, known := r.peers[process]
	if s, ok := parseReachStatus(status); ok && seq > last.seq && (known || len(r.peers) < maxReachPeers) {
		r.peers[process] = peerReach{s, seq, now}
	}
}

// step updates status and lost from this node's own judgment. It returns the brokers that have to
// be verified for the sake of other nodes.
func (r *reach) step(brokers []cluster.Health, now time.Time) (doubted []*cluster.Broker) {
	maps.DeleteFunc(r.peers, func(_ uint64, p peerReach) bool { return now.Sub(p.readAt) > r.timeout })

	// A failing broker drops out of r.usable, so that its times start over when it returns.
	before := r.usable
	r.status, r.usable = reachStatus{}, map[uint64]brokerReach{}
	for _, h := range brokers {
		id := h.Broker.LogID
		if !h.FailingSince.IsZero() {
			r.status.failing = append(r.status.failing, id)
			continue
		}

		b, known := before[id]
		if !known {
			b.usableSince = now
			if before != nil { // The broker has returned or is new.
				b.usableSince = now.Add(r.skew)
			}
		}

		isDoubted := r.anyPeer(func(p peerReach) bool { return slices.Contains(p.failing, id) })
		switch {
		case !isDoubted:
			b.doubtedAt = time.Time{}
		case b.doubtedAt.IsZero():
			b.doubtedAt = now
		case r.mayConfirm(b, h.WorkedAt, now):
			r.status.working = append(r.status.working, id)
		}
		if isDoubted {
			doubted = append(doubted, h.Broker)
		}
		r.usable[id] = b
	}

	r.decide(brokers, now)
	return doubted
}

// mayConfirm reports whether this node may list a doubted broker as working, which can make the
// complaining node disconnect its clients.
func (r *reach) mayConfirm(b brokerReach, workedAt, now time.Time) bool {
	// An older success could precede a general outage that this node has yet to notice.
	hasFreshSuccess := workedAt.After(b.doubtedAt) && now.Sub(workedAt) < r.timeout/2
	// After a general outage, the other node needs time to notice that the broker has returned.
	isStable := now.Sub(b.usableSince) >= r.timeout
	return hasFreshSuccess && isStable
}

func (r *reach) decide(brokers []cluster.Health, now time.Time) {
	isBetter := func(p peerReach) bool { return !p.idle && p.isBetterThan(r.status) }
	if r.lost != "" {
		// An impaired node is silent, so the others stop confirming. They still list their own
		// failures. The minimum duration lets the node finish giving back its work.
		if now.Sub(r.impairedAt) >= r.timeout/2 && !r.anyPeer(isBetter) {
			r.lost = ""
		}
		return
	}
	for _, h := range brokers {
		confirms := func(p peerReach) bool {
			return isBetter(p) && slices.Contains(p.working, h.Broker.LogID) && now.Sub(p.readAt) < r.timeout/2
		}
		if !h.FailingSince.IsZero() && now.Sub(h.FailingSince) >= r.timeout && r.anyPeer(confirms) {
			r.lost, r.impairedAt = h.Broker.Name, now
		}
	}
}

// isServing reports whether another node takes clients.
func (r *reach) isServing(process uint64) bool {
	p, known := r.peers[process]
	return known && !p.idle
}

func (r *reach) anyPeer(matches func(peerReach) bool) bool {
	for _, p := range r.peers {
		if matches(p) {
			return true
		}
	}
	return false
}
