//go:build rocketmq || long

package cluster

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// overlap is the state of a QoS 2 reader whose two subscriptions have the identifiers 1 and 2, and
// match the same messages. Each has to get every message, whether or not they share a packet.
type overlap struct {
	second *reader // records the deliveries for the identifier 2
	roamer *roamer
	merged int // new packets that had both identifiers

	stallsOn *link // on this connection, the packets for the identifier 2 get no PUBREC
	withheld int
}

// addOverlappingReader adds such a reader for all streams. Publishing must not have started.
func (c *workload) addOverlappingReader(firstLevel string) *reader {
	c.t.Helper()
	r := newReader(firstLevel+"-overlapping", mqtt.V5, 2, firstLevel+"/#", c.streams)
	second := newReader(r.id, mqtt.V5, 2, firstLevel+"/+", c.streams)
	second.session, r.overlap = r.session, &overlap{second: second}
	c.readers = append(c.readers, r, second)

	l := c.connect(r.session, 0)
	r.overlap.roamer = c.roamers[len(c.roamers)-1]
	testutil.Must(c.t, r.subscribeAs(1, r.filter))
	testutil.Must(c.t, r.subscribeAs(2, second.filter))
	c.startRoaming(l)
	return r
}

// dispatch records a delivery for each subscription that it names.
func (r *reader) dispatch(s *stream, n int, p *mqtt.Publish) {
	o := r.overlap
	if o == nil || slices.Contains(p.SubscriptionIDs, 1) {
		r.record(s, n, p)
	}
	if o != nil && slices.Contains(p.SubscriptionIDs, 2) {
		o.second.record(s, n, p)
	}
	if o != nil && len(p.SubscriptionIDs) > 1 && !p.Dup {
		o.merged++
	}
}

// withholds reports whether p stays without its PUBREC. o may be nil.
func (o *overlap) withholds(l *link, p *mqtt.Publish) bool {
	if o == nil || o.stallsOn != l || !slices.Contains(p.SubscriptionIDs, 2) {
		return false
	}
	o.withheld++
	return true
}

// stallAt moves an overlapping reader to a node, and waits until it has QoS 2 messages there that
// are finished only for the identifier 1. They stay in flight until the connection ends.
func (c *workload) stallAt(r *reader, node int) {
	c.t.Helper()
	o := r.overlap
	testutil.Eventually(c.t, "QoS 2 messages are left in flight", func() bool {
		if o.roamer.node() != node {
			testutil.Must(c.t, c.moveTo(o.roamer, node, leaveAbandoned))
			return c.aborted()
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if o.stallsOn != r.link {
			o.stallsOn, o.withheld = r.link, 0
		}
		return o.withheld >= 3 || c.aborted()
	}, c.state)
}

// countMerged returns how many new packets an overlapping reader has got with both identifiers.
func (r *reader) countMerged() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.overlap.merged
}
