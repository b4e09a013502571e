package admin

import (
	"bytes"
	"strings"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/receipt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// RequestSize is the part of Options.RequestBytes to plan for each waiting request.
	RequestSize = 64 << 10
	// callOverhead is the memory of a request's HTTP connection and goroutines.
	callOverhead = 44 << 10
	// jsonCopies is how often a command or a reply is in memory on its way from or to JSON.
	jsonCopies = 6
)

// replies passes messages to the calls that wait for them, and limits the memory of both.
type replies struct {
	router *router.Router
	stats  func() *session.CommandStats
	limit  int64
	closed chan struct{}
	close  func()

	mu     sync.Mutex // taken before the trie's writer lock
	bytes  int64
	topics map[string]*responseTopic
}

// responseTopic is the one subscription of all calls with the same response topic, so that the cost
// of a reply does not depend on their number.
type responseTopic struct {
	*replies
	sub                      router.Subscription
	correlated, uncorrelated map[string]*call // by call.id
}

func newReplies(o *Options) *replies {
	rs := &replies{
		router: o.Router, limit: o.RequestBytes, closed: make(chan struct{}),
		stats: func() *session.CommandStats { return &o.Sessions.Stats().Commands }, topics: map[string]*responseTopic{},
	}
	rs.close = sync.OnceFunc(func() { close(rs.closed) })
	return rs
}

// admit reserves memory for c, which must then be released. A quarter is kept for the replies.
func (rs *replies) admit(c *call) bool {
	size := callOverhead + jsonCopies*int64(len(c.Topic)+len(c.Payload)+len(c.command.Forward)+len(c.Client))
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.bytes+size > rs.limit/4*3 {
		return false
	}
	c.bytes, rs.bytes = size, rs.bytes+size
	rs.stats().RequestsWaiting.Add(1)
	return true
}

// expect makes c receive its reply.
func (rs *replies) expect(c *call) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	t := rs.topics[c.ResponseTopic]
	if t == nil {
		t = &responseTopic{replies: rs, correlated: map[string]*call{}, uncorrelated: map[string]*call{}}
		t.sub.Target, t.sub.Filter = t, c.ResponseTopic
		rs.topics[c.ResponseTopic] = t
		rs.router.Add(&t.sub)
	}
	t.correlated[c.id] = c
	if c.AnyReply {
		t.uncorrelated[c.id] = c
	}
}

func (rs *replies) release(c *call) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.bytes -= c.bytes
	rs.stats().RequestsWaiting.Add(-1)
	if t := rs.topics[c.ResponseTopic]; t != nil {
		t.forgetLocked(c)
		if len(t.correlated) == 0 {
			delete(rs.topics, c.ResponseTopic)
			rs.router.Remove(&t.sub)
		}
	}
}

func (t *responseTopic) forgetLocked(c *call) {
	delete(t.correlated, c.id)
	delete(t.uncorrelated, c.id)
}

// Deliver implements router.Target.
func (t *responseTopic) Deliver(rec *store.Record, _ []*router.Subscription) {
	if rec.HasEarlyCopy { // that copy is the reply
		return
	}
	var p mqtt.Properties
	if receipt.IsMarked(rec) || p.Decode(rec.Forward) != nil { // a command is no reply
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.correlated[string(p.CorrelationData)]; c != nil {
		t.offerLocked(c, rec)
		return
	}
	if isRequestID(p.CorrelationData) { // its request has ended, or waits on another node
		return
	}
	for _, c := range t.uncorrelated {
		if rec.Offset < 0 || !rec.Below(c.start) {
			t.offerLocked(c, rec)
		}
	}
}

// offerLocked completes c with a copy of rec, unless it is from the wrong client. One reply may
// exceed the limit, so that a reply of any size can get through.
func (t *responseTopic) offerLocked(c *call, rec *store.Record) {
	if c.Client != "" && store.NewPublisher(c.Client, "").Client != rec.Publisher.Client {
		// A bridge replies under its own ID, but any client can claim to be a bridge.
		if c.ignored.Load() == nil {
			c.ignored.Store(new(strings.Clone(rec.Publisher.Client)))
		}
		return
	}
	t.forgetLocked(c)
	if t.bytes > t.limit {
		t.stats().RequestsRefused.Add(1)
		c.replied <- nil
		return
	}
	size := jsonCopies * int64(len(rec.Payload)+len(rec.Forward))
	c.bytes, t.bytes = c.bytes+size, t.bytes+size
	c.replied <- &store.Record{Payload: bytes.Clone(rec.Payload), Forward: bytes.Clone(rec.Forward), Publisher: rec.Publisher.Clone()}
}
