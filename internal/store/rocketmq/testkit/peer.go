package testkit

import (
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
)

// Codes of requests.
const (
	AskPull    = 11
	AskCreate  = 17
	AskRoute   = 105
	AskCluster = 106
	AskSend    = 310
)

// Peer is a name server and broker whose requests are counted, and may be answered by the test.
type Peer struct {
	remotingtest.Broker
	Server *remotingtest.Server
	Asked  [1024]atomic.Int64 // by code
	hook   atomic.Pointer[func(*remotingtest.Request) bool]
}

// StartPeer starts a Peer, which ends with the test.
func StartPeer(t testing.TB) *Peer {
	t.Helper()
	p := &Peer{}
	p.Hook = func(r *remotingtest.Request) bool {
		p.Asked[r.Code].Add(1)
		h := p.hook.Load()
		return h != nil && (*h)(r)
	}
	p.Server = remotingtest.Start(t, p.Handle)
	p.At(p.Server.Addr())
	return p
}

// On has hook see each request from now on. It returns true if it has answered the request, or nobody is to.
func (p *Peer) On(hook func(*remotingtest.Request) bool) { p.hook.Store(&hook) }

// Deny refuses requests with this code about the topic as access control does; "": about any.
func (p *Peer) Deny(code int32, topic string) {
	p.On(func(r *remotingtest.Request) bool {
		if r.Code != code || topic != "" && r.Fields["topic"] != topic {
			return false
		}
		r.Reply(16, "no right", nil, nil)
		return true
	})
}
