package rocketmq

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// seconds is a range of times on the fake clock.
type seconds struct{ from, to float64 }

// reaction says when a node begins to do something after a fault, and stops after the repair.
type reaction struct{ begins, ends seconds }

// brokerFault breaks a broker, and returns the function that repairs it.
type brokerFault func(*testing.T, *testkit.FakeBroker) (repair func())

func stopBroker(_ *testing.T, b *testkit.FakeBroker) func() {
	b.Server.Stop()
	return b.Server.Restart
}

func partitionBroker(t *testing.T, b *testkit.FakeBroker) func() {
	return memnet.Localhost(t).Cut(b.Server.Addr())
}

func fillBroker(_ *testing.T, b *testkit.FakeBroker) func() {
	b.FillDisk()
	return b.Repair
}

func replaceMaster(t *testing.T, b *testkit.FakeBroker) func() {
	b.Server.Stop()
	return func() { b.Promote(t, 4) }
}

func dropConnections(_ *testing.T, b *testkit.FakeBroker) func() {
	b.Server.CloseConns()
	return func() {}
}

// These timings decide when topics move and when a node leaves the cluster, and they have to fit
// the timings of the previous release. A reaction that a case does not list must not occur.
func TestTimingsOfBrokerFaults(t *testing.T) {
	for _, c := range []struct {
		name    string
		fault   brokerFault
		publish bool // whether a message for the broker follows the fault
		want    map[string]reaction
	}{
		{"stopped", stopBroker, true, map[string]reaction{
			"failing":     {seconds{0, 0}, seconds{0, 1.5}},
			"down":        {seconds{0.25, 0.25}, seconds{0, 0.5}},
			"reported":    {seconds{0.25, 0.25}, seconds{1, 3.5}},
			"unreachable": {seconds{3, 6}, seconds{0, 3}},
			"failed over": {seconds{10, 10}, seconds{1, 3.5}},
		}},
		{"stopped while idle", stopBroker, false, map[string]reaction{
			"failing":     {seconds{0, 0}, seconds{0, 1.5}},
			"down":        {seconds{0.25, 0.25}, seconds{0, 0.5}},
			"reported":    {seconds{0.25, 0.25}, seconds{0, 3}},
			"unreachable": {seconds{3, 6}, seconds{0, 3}},
		}},
		{"partitioned", partitionBroker, true, map[string]reaction{
			"failing":     {seconds{3, 3}, seconds{0, 2.5}},
			"down":        {seconds{6, 6.25}, seconds{0, 1.5}},
			"reported":    {seconds{6, 6.25}, seconds{1, 3.5}},
			"unreachable": {seconds{6, 6.25}, seconds{0, 3}},
			"failed over": {seconds{10, 10}, seconds{1, 3.5}},
		}},
		{"partitioned while idle", partitionBroker, false, map[string]reaction{
			"failing":     {seconds{3, 6}, seconds{0, 2.5}},
			"down":        {seconds{3.25, 7.5}, seconds{0, 1.5}},
			"reported":    {seconds{3.25, 7.5}, seconds{0, 3}},
			"unreachable": {seconds{6, 7.5}, seconds{0, 3}},
		}},
		{"full disk", fillBroker, true, map[string]reaction{
			"failing":     {seconds{3.25, 3.25}, seconds{0, 1}},
			"reported":    {seconds{3.25, 3.25}, seconds{1, 2.5}},
			"failed over": {seconds{10, 10}, seconds{1, 2.5}},
		}},
		{"new master", replaceMaster, true, map[string]reaction{
			"failing":     {seconds{0, 0}, seconds{0, 1.5}},
			"down":        {seconds{0.25, 0.25}, seconds{0, 1}},
			"reported":    {seconds{0.25, 0.25}, seconds{1, 4}},
			"unreachable": {seconds{3, 6}, seconds{0, 4}},
			"failed over": {seconds{10, 10}, seconds{1, 3.5}},
		}},
		{"lost connections", dropConnections, true, map[string]reaction{
			"failing": {seconds{0, 0}, seconds{0, 0}},
		}},
	} {
		// The fault meets the periodic checks in different phases.
		for age := 10 * time.Second; age < 13*time.Second; age += testutil.Short(3*time.Second, 650*time.Millisecond) {
			t.Run(fmt.Sprint(c.name, " after ", age), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := startProbedCluster(t)
					s := startStore(t, f, Options{})
					topic := topicOn(t, s, "broker-b", 0)
					b := s.queue(t, topic).Broker
					time.Sleep(age)
					testutil.Must(t, publishAndWait(t, s, topic).Err)
					synctest.Wait()

					repair := c.fault(t, f.Brokers[1])
					if c.publish {
						s.Append(&store.Message{Topic: topic, QoS: 1}, testkit.NewResults(t), 0)
					}
					began, _ := watchReactions(s, b, 20*time.Second)
					repair()
					_, ended := watchReactions(s, b, 12*time.Second)

					checkReactions(t, began, ended, c.want)
				})
			})
		}
	}
}

// watchReactions returns the seconds after which it saw each reaction to b first and last.
func watchReactions(s *testStore, b *cluster.Broker, d time.Duration) (first, last map[string]float64) {
	first, last = map[string]float64{}, map[string]float64{}
	for start := time.Now(); time.Since(start) < d; time.Sleep(50 * time.Millisecond) {
		synctest.Wait()
		for _, name := range reactionsTo(s, b) {
			last[name] = time.Since(start).Seconds()
			if _, seen := first[name]; !seen {
				first[name] = last[name]
			}
		}
	}
	return first, last
}

func reactionsTo(s *testStore, b *cluster.Broker) (names []string) {
	if !b.MayRead() {
		names = append(names, "down")
	}
	if !b.MayWrite() {
		names = append(names, "failed over")
	}
	for _, h := range s.cluster.Health() {
		if h.Broker == b && !h.FailingSince.IsZero() {
			names = append(names, "failing")
		}
	}
	if reports(s.opts.Problems, b.Name) {
		names = append(names, "reported")
	}
	if reports(s.opts.Problems, "cannot be reached") {
		names = append(names, "unreachable")
	}
	return names
}

func checkReactions(t *testing.T, began, ended map[string]float64, want map[string]reaction) {
	t.Helper()
	for name, w := range want {
		if at, seen := began[name]; !seen || at < w.begins.from || at > w.begins.to {
			t.Errorf("%q should begin %v s after the fault, but the reactions began at %v", name, w.begins, began)
		}
		if at := ended[name]; at < w.ends.from || at > w.ends.to {
			t.Errorf("%q ended %v s after the repair, want %v", name, at, w.ends)
		}
	}
	for _, seen := range []map[string]float64{began, ended} {
		for name := range seen {
			if _, expected := want[name]; !expected {
				t.Errorf("%q is unexpected: from %v s after the fault to %v s after the repair", name, began[name], ended[name])
			}
		}
	}
}
