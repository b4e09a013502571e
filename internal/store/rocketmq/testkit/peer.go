package testkit

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
)

// Request codes of the remoting protocol.
const (
	CodePull           = 11
	CodeCreateTopic    = 17
	CodeMaxOffset      = 30
	CodeGetRoute       = 105
	CodeGetClusterInfo = 106
	CodeSend           = 310
)

// Peer is a combined name server and broker that counts requests and lets the test intercept them.
type Peer struct {
	remotingtest.Broker
	Server       *remotingtest.Server
	RequestCount [1024]atomic.Int64 // number of requests received, indexed by request code
	hook         atomic.Pointer[func(*remotingtest.Request) bool]
}

// StartPeer starts a Peer, which is stopped when the test ends.
func StartPeer(t testing.TB) *Peer {
	t.Helper()
	p := &Peer{}
	p.Hook = func(r *remotingtest.Request) bool {
		p.RequestCount[r.Code].Add(1)
		h := p.hook.Load()
		return h != nil && (*h)(r)
	}
	p.Server = remotingtest.Start(t, p.Handle)
	p.At(p.Server.Addr())
	return p
}

// On passes every future request to hook first. The hook returns true if it has responded or if the
// request should get no response.
func (p *Peer) On(hook func(*remotingtest.Request) bool) { p.hook.Store(&hook) }

// Deny makes the peer reject requests with the given code and topic as access control would. An
// empty topic matches every topic.
func (p *Peer) Deny(code int32, topic string) {
	p.On(func(r *remotingtest.Request) bool {
		if r.Code != code || (topic != "" && r.Fields["topic"] != topic) {
			return false
		}
		r.Reply(16, "no permission", nil, nil)
		return true
	})
}

// ServeStoredMessages makes the peer return messages in the broker's storage format, which a store
// needs to read its session log back. It must be called before the first send.
func (p *Peer) ServeStoredMessages() {
	p.Stored = func(r *remotingtest.Request, offset int64) []byte {
		entry := message.BatchEntry{Body: r.Body, Properties: []byte(r.Fields["i"])}
		return AppendStored(nil, r.Fields["b"], int(offset), time.Now().UnixMilli(), entry)
	}
}
