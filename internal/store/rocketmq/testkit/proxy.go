package testkit

import (
	"cmp"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// FakeProxy imitates RocketMQ's proxy in front of a FakeCluster.
type FakeProxy struct {
	cluster *FakeCluster
	server  *remotingtest.Server
	hook    atomic.Pointer[func(*remotingtest.Request) bool]
	serving sync.Mutex // makes store times increase with offsets
}

// StartProxy starts a proxy, which is stopped when the test ends. It moves the system topics to
// f.Brokers, because nodes behind a proxy take the broker list from the route of the registry.
func (f *FakeCluster) StartProxy(t testing.TB) *FakeProxy {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, name := range []string{"TOPIC", "SESSION", "RETAINED"} {
		f.Topics[systemPrefix+name] = 1
	}
	p := &FakeProxy{cluster: f}
	p.server = remotingtest.Start(t, p.handle)
	return p
}

// On is like Peer.On. A nil hook removes the previous one.
func (p *FakeProxy) On(hook func(*remotingtest.Request) bool) { p.hook.Store(&hook) }

// Addr returns the address of the proxy.
func (p *FakeProxy) Addr() string { return p.server.Addr() }

// Connect returns a client of the proxy, which is closed when the test ends.
func (p *FakeProxy) Connect(t testing.TB) *remoting.Client {
	t.Helper()
	o := ClientOptions(t, p.server.Addr())
	o.BackoffMax = 100 * time.Millisecond
	client, err := remoting.New(o)
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	return client
}

func (p *FakeProxy) handle(r *remotingtest.Request) {
	if hook := p.hook.Load(); hook != nil && *hook != nil && (*hook)(r) {
		return
	}
	if r.Code == CodeGetRoute {
		p.cluster.handle(r)
		return
	}
	for _, b := range p.cluster.Brokers {
		if b.Name == brokerOf(r) {
			p.serving.Lock()
			b.Handle(r)
			p.serving.Unlock()
			return
		}
	}
	if !BrokersAbsent(r) {
		r.Reply(3, fmt.Sprintf(" request type %d not supported", r.Code), nil, nil)
	}
}

// BrokersAbsent is a hook for a FakeProxy whose cached routes list no broker.
func BrokersAbsent(r *remotingtest.Request) bool {
	name := brokerOf(r)
	if name != "" {
		r.Reply(17, "CODE: 17  DESC: No topic route info in name server for the topic: "+name, nil, nil)
	}
	return name != ""
}

func brokerOf(r *remotingtest.Request) string { return cmp.Or(r.Fields["bname"], r.Fields["n"]) }
