package rocketmq

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// hostedStore is a store on a host of its own, which can be cut from a broker.
type hostedStore struct {
	*Store
	host        *memnet.Host
	impairments atomic.Int32 // calls of Events.Impaired
}

func startHostedStore(t *testing.T, f *testkit.FakeCluster) *hostedStore {
	s := &hostedStore{host: memnet.Localhost(t).Neighbor()}
	client, err := remoting.New(remoting.Options{Namesrv: []string{f.NameServer.Addr()}, Dial: s.host.Dial, BackoffMax: time.Second})
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	s.Store, err = Open(Options{Client: client, Dir: t.TempDir(), Logger: testkit.Logger()})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, s.Close()) })
	s.Start(store.Events{Impaired: func(store.Impairment) { s.impairments.Add(1) }})
	return s
}

// The broker holds no sessions and gets no traffic, so all evidence comes from probes.
func TestImpairedNodeLeavesAndReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startProbedCluster(t)
		cut, other := startHostedStore(t, f), startHostedStore(t, f)
		_, err := cut.Connect(&store.Change{Kind: store.Connect, Client: "held", Expiry: 600})
		testutil.Must(t, err)
		addr := f.Brokers[1].Server.Addr()

		heal, healOther := cut.host.Cut(addr), other.host.Cut(addr)
		time.Sleep(20 * time.Second)
		if n := cut.impairments.Load() + other.impairments.Load(); n > 0 {
			t.Fatal("a node left during an outage that affected both")
		}

		healOther()
		testutil.Eventually(t, "the node has given back its session", func() bool {
			s, err := other.Load("held")
			return err == nil && !s.ConnectedElsewhere && len(other.SessionLog().Nodes()) == 0
		})
		time.Sleep(10 * time.Second)
		if cut.Accepting() == nil || other.Accepting() != nil || len(other.SessionLog().Nodes()) > 0 {
			t.Errorf("the nodes report %v and %v", cut.Accepting(), other.Accepting())
		}

		heal()
		testutil.Eventually(t, "the node is back", func() bool { return cut.Accepting() == nil && len(other.SessionLog().Nodes()) == 1 })
		if cut.impairments.Load() != 2 || other.impairments.Load() != 0 {
			t.Errorf("the nodes changed their state %d and %d times", cut.impairments.Load(), other.impairments.Load())
		}

		defer cut.host.Cut(addr)()
		testutil.Eventually(t, "the node leaves again", func() bool { return cut.Accepting() != nil })
		testutil.Must(t, other.Close())
		testutil.Eventually(t, "the last node serves what it can", func() bool { return cut.Accepting() == nil })
	})
}
