package load

import (
	"crypto/tls"
	"net/netip"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

// Publisher describes a connection that publishes to its topics in turn. Each topic is a stream,
// and streams are numbered from 0 across all publishers.
type Publisher struct {
	Addr   netip.AddrPort // broker address; defaults to Spec.Addr
	Topics []string
}

// Subscriber describes a connection that receives the streams First through First+Streams-1.
type Subscriber struct {
	Addr    netip.AddrPort // broker address; defaults to Spec.Addr
	Filters []string
	First   int
	Streams int

	// Members, if set, is the number of connections that share the subscription. A stream is then
	// spread over several connections, so its order is not checked.
	Members int

	// Session, if set, is the client ID of an existing session to resume. The session already has
	// its subscriptions, so Filters is ignored.
	Session string
}

// Spec describes a workload. Publishing stops once Warmup and Measure have elapsed or, if Total is
// set, once that many messages have been published.
type Spec struct {
	Addr        netip.AddrPort
	TLS         *tls.Config // nil for plain TCP
	Unbatched   bool        // write each packet separately, as most client libraries do
	QoS         byte        // for both publishes and subscriptions
	Retain      bool
	Persistent  bool // all clients connect with Clean Session 0
	Payload     int  // size in bytes
	Publishers  []Publisher
	Subscribers []Subscriber

	Window int     // maximum unacknowledged QoS 1 or 2 messages per publisher
	Credit int     // maximum undelivered messages in total; 0 means no limit
	Rate   float64 // total messages per second; 0 means as fast as Window and Credit allow

	Warmup, Measure time.Duration
	// Total is the number of messages to publish. Setting it disables the warm-up.
	Total int
	// Expect is the number of deliveries to expect from messages that were published earlier. The
	// measurement then starts at the first SUBSCRIBE or CONNECT.
	Expect int
	// Together is how many subscribers resume their sessions at a time. 0 means one.
	Together int
	Timeout  time.Duration

	// OnMeasure is called at the beginning and at the end of the measurement.
	OnMeasure func(begin bool)
}

// Result is the result of a workload. Counts and latencies cover only the measurement period, while
// Faults covers the whole run.
type Result struct {
	Elapsed   time.Duration
	Sent      uint64 // messages published
	Delivered uint64 // deliveries, excluding duplicates
	Acked     uint64 // publishes acknowledged (QoS 1 and 2)
	Faults

	Latency stats.Histogram // from the scheduled send time to delivery
	Ack     stats.Histogram // from the scheduled send time to PUBACK or PUBCOMP
	Behind  stats.Histogram // how late the generator sent each message, if Rate is set
}

// Faults counts the delivery errors of a run.
type Faults struct {
	Lost       uint64 // deliveries that never arrived
	Duplicates uint64
	Reordered  uint64 // deliveries that arrived after a later one of the same stream
	Damaged    uint64 // payloads that are corrupt or not meant for this subscriber
	Unanswered uint64 // missing or unexpected acknowledgments
}

// None reports whether there were no faults.
func (f Faults) None() bool { return f == Faults{} }

// Add adds the counts of g to f.
func (f *Faults) Add(g Faults) {
	f.Lost += g.Lost
	f.Duplicates += g.Duplicates
	f.Reordered += g.Reordered
	f.Damaged += g.Damaged
	f.Unanswered += g.Unanswered
}
