//go:build long

package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/relay"
)

// This file measures the costs under "Operating a cluster" in docs/performance/rocketmq.md.

// Announcements add at most a quarter to what an idle node reads. Without clients and the meta
// module, it reads little else.
func TestIdleReads(t *testing.T) {
	const warmUp, period = 15 * time.Second, time.Minute
	clusters := map[string]*relay.Relay{
		"1 node": startIdle(t, 1, false), "3 nodes": startIdle(t, 3, false), "8 nodes": startIdle(t, 8, false),
		"3 nodes with problems": startIdle(t, 3, true),
	}
	testutil.WaitUntil(time.Now().Add(warmUp))
	for _, r := range clusters {
		r.TakeTraffic()
	}

	testutil.WaitUntil(time.Now().Add(period))
	for name, r := range clusters {
		all, channel := r.TakeTraffic()
		t.Logf("%s: in %v, a node read %+v, including %+v from the channel", name, period, all, channel)
		if channel.Pulls == 0 || 4*channel.Pulls > all.Pulls-channel.Pulls || 4*channel.Bytes > all.Bytes-channel.Bytes {
			t.Errorf("%s: the channel must be in use, and add at most a quarter", name)
		}
	}
}

// startIdle starts a cluster with the default timers, and returns the relay of one node.
func startIdle(t *testing.T, nodes int, withProblems bool) *relay.Relay {
	c := rocketmqtest.Shared(t)
	r := relay.New(t, c)
	for i := range nodes {
		o := nodeOptions(c, nil)
		o.NoRace, o.AllowErrors = true, withProblems
		if i == 0 {
			o.Namesrv = r.Namesrv
		}
		if withProblems {
			o.Set = append(o.Set, expiredCertificate(t)...)
			for k := range 8 { // more than fit into an announcement
				bridge := fmt.Sprintf("bridge.b%d-%d.", i, k)
				o.Set = append(o.Set, bridge+"address="+porttest.Addr(t), bridge+"topics=idlebridge/# in 1")
			}
		}
		startWithConsole(t, fmt.Sprint("mqtt-", i), o)
	}
	return r
}

// oldFrames is how often eight nodes announce themselves within RocketMQ's default retention.
const oldFrames = 8 * int(72*time.Hour/peers.Interval)

// Neither a new node nor a returning one reads the frames from before its start.
func TestStartSkipsOldFrames(t *testing.T) {
	const rounds = 12
	aged := rocketmqtest.Shared(t)
	startInNew, startInAged := prepareStarts(t, rocketmqtest.Shared(t)), prepareStarts(t, aged)
	repeatFirstFrame(t, aged, oldFrames)

	var inNew, inAged []time.Duration
	for i := range rounds {
		emptied := i%2 == 1
		inNew, inAged = append(inNew, startInNew(emptied)), append(inAged, startInAged(emptied))
	}
	slices.Sort(inNew)
	slices.Sort(inAged)
	t.Logf("the median time until ready is %v with a new topic, and %v with an aged one", inNew[rounds/2], inAged[rounds/2])
}

// prepareStarts starts one node. The returned function starts and stops a second one, and returns
// the time until it was ready.
func prepareStarts(t *testing.T, c *rocketmqtest.Cluster) func(emptied bool) time.Duration {
	r, o := relay.New(t, c), nodeOptions(c, broker.NoFailover())
	o.NoRace = true
	startNamed(t, "mqtt-0", o)
	o.Namesrv = r.Namesrv
	node, op := startWithConsole(t, "mqtt-1", o)
	op.awaitRunning("mqtt-0")
	node.Stop()

	return func(emptied bool) time.Duration {
		if emptied {
			testutil.Must(t, emptyDir(node.Dir()))
		}
		r.TakeTraffic()
		began := time.Now()
		node.Start()
		defer node.Stop()
		ready := time.Since(began)

		op.awaitRunning("mqtt-0")
		_, read := r.TakeTraffic()
		t.Logf("the node was ready after %v, and has read %+v from the channel", ready, read)
		if read.Bytes > oldFrames {
			t.Error("that is more than one byte per old frame")
		}
		return ready
	}
}

// repeatFirstFrame appends at least count copies of the channel's first message to it.
func repeatFirstFrame(t *testing.T, c *rocketmqtest.Cluster, count int) {
	const perBatch = 1000
	batch := remoting.SendRequest{Topic: c.SystemTopicPrefix() + "NODES", Born: time.Now(), Batch: true}
	first, _, err := message.Decode([]byte(readTopic(t, c, batch.Topic)))
	testutil.Must(t, err)
	entry, err := message.AppendBatchEntry(nil, 0, first.Body, first.Properties)
	testutil.Must(t, err)
	batch.Body = slices.Repeat(entry, perBatch)

	client, err := remoting.New(remoting.Options{Namesrv: []string{c.Namesrv()}})
	testutil.Must(t, err)
	defer client.Close()
	var last remoting.SendResult
	for sent := 0; sent < count; sent += perBatch {
		last, err = remotingtest.SendSync(client.Send, c.Broker(0).Addr, &batch)
		testutil.Must(t, err)
	}
	testutil.Eventually(t, "the broker has dispatched the messages", func() bool {
		end, err := client.MaxOffset(t.Context(), c.Broker(0).Addr, batch.Topic, 0)
		return err == nil && end >= last.QueueOffset+perBatch
	})
}

// BenchmarkOperator times whole commands for a client on another of three nodes. None is repeated
// after a failure.
func BenchmarkOperator(b *testing.B) {
	for _, meta := range []string{"false", "true"} {
		b.Run("meta="+meta, func(b *testing.B) {
			o := nodeOptions(rocketmqtest.Shared(b), nil, "enableMetaModule="+meta)
			_, op := startWithConsole(b, "mqtt-0", o)
			startNamed(b, "mqtt-1", o)
			owner := startNamed(b, "mqtt-2", o)
			connectStuck(b, owner, "pump-7", "timed/"+meta)
			op.awaitRunning("mqtt-1", "mqtt-2")

			times := map[string][]time.Duration{}
			measure := func(step, command string, status int, pattern string) {
				got := op.run(command)
				if !got.matches(status, pattern) {
					b.Error(got)
				}
				times[step] = append(times[step], got.took)
			}
			for b.Loop() {
				measure("list", "clients list pump --address 127.0.0.1", 0, "pump-7")
				measure("show", "clients show pump-7", 0, `127\.0\.0\.1:\d+`)
				measure("explain", "explain --client pump-7", 1, stuckCause)
				mqtttest.Connect(b, owner.TCP, mqtttest.Hello("valve", mqtttest.Persistent))
				measure("disconnect", "clients disconnect valve --yes", 0, "mqtt-2")
			}

			for step, all := range times {
				slices.Sort(all)
				b.ReportMetric(float64(all[len(all)/2].Milliseconds()), step+"-median-ms")
				b.ReportMetric(float64(slices.Max(all).Milliseconds()), step+"-max-ms")
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}
