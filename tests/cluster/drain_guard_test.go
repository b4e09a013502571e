//go:build long

package cluster

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/relay"
)

// retryingFleet consists of devices with wills that reconnect until they get in.
type retryingFleet struct {
	wills        *mqtttest.Inbox
	left, online atomic.Int64
}

// startRetryingFleet connects count devices to first. They reconnect to retryAt, and their wills
// are collected on watcher.
func startRetryingFleet(t *testing.T, topic string, count int, first, retryAt string, watcher *broker.Broker) *retryingFleet {
	f := &retryingFleet{wills: new(mqtttest.Inbox)}
	testutil.Must(t, mqtttest.ConnectAsync(t, watcher.TCP, "watcher", f.wills).SubscribeRetrying(1, topic))
	var running sync.WaitGroup
	t.Cleanup(running.Wait)

	for i := range count {
		id := fmt.Sprint("device-", i)
		withWill := func(p *mqtt.Connect) {
			p.HasWill, p.Will.Topic, p.Will.Payload, p.Will.QoS = true, []byte(topic), []byte(id), 1
		}
		c := mqtttest.ConnectAsync(t, first, id, new(mqtttest.Inbox), withWill)
		f.online.Add(1)

		running.Go(func() {
			<-c.Ended
			f.online.Add(-1)
			f.left.Add(1)
			for pause := time.Duration(0); syncutil.Sleep(t.Context(), pause); pause = 500 * time.Millisecond {
				if again, err := mqtttest.OpenAsync(retryAt, id, new(mqtttest.Inbox), withWill); err == nil {
					f.online.Add(1)
					<-t.Context().Done()
					again.Close()
				}
			}
		})
	}
	return f
}

// outlastWills returns after the will of every device that has left would have been published.
func outlastWills() { testutil.WaitUntil(time.Now().Add(13 * time.Second)) }

// RocketMQ is away for longer than willGrace. The sessions are clean, so only their wills are
// stored. The drained node is then paused until its last announcement of the other one is stale.
func TestDrainOutlastsOutageAndPause(t *testing.T) {
	const devices = 100 // one per batch
	cluster := rocketmqtest.Shared(t)
	link := relay.New(t, cluster)
	o := nodeOptions(cluster, broker.NoFailover(), "enableMetaModule=true", "willGrace=10s")
	o.Namesrv, o.NoRace, o.AllowErrors = link.Namesrv, true, true
	drained, op := startWithConsole(t, "mqtt-0", o)
	other := startNamed(t, "mqtt-1", o)
	op.awaitRunning("mqtt-1")
	f := startRetryingFleet(t, "drain-outage/will", devices, drained.TCP, other.TCP, other)

	op.await("nodes drain mqtt-0 --keep 0 --over 10s", 0, "^draining")
	testutil.Eventually(t, "devices move", func() bool { return f.left.Load() >= 10 })
	link.Cut()
	op.await("nodes", 0, "waiting for RocketMQ to store")
	before := f.left.Load()
	outlastWills()
	if left := f.left.Load(); left != before {
		t.Errorf("%d devices were disconnected during the outage", left-before)
	}

	link.Heal()
	op.await("nodes", 0, "it has been drained")
	testutil.Eventually(t, "all devices are online", func() bool { return f.online.Load() == devices })

	drained.Pause()
	testutil.WaitUntil(time.Now().Add(25 * time.Second))
	drained.Resume()
	op.awaitRunning("mqtt-1")
	outlastWills()
	op.require("nodes", 0, "it has been drained")
	// The outage may also catch the device that was reconnecting.
	if f.wills.Len() > 2 {
		t.Errorf("got the wills %v", f.wills.Deliveries())
	}
}

// The other node stays ready, but refuses the fleet's login at its share.
func TestDrainEndsAtAShare(t *testing.T) {
	for name, program := range map[string]string{"current": "", "0.7": broker.Released(t, "dab92286")} {
		t.Run(name, func(t *testing.T) {
			const devices = 100
			o := nodeOptions(rocketmqtest.Shared(t), broker.NoFailover(), "isolateUsers=true", "enableMetaModule=true", "willGrace=10s",
				"username=app", "secretKey=secret", "allowAnonymous=true") // a second identity
			o.NoRace, o.Exporter = true, true
			drained, op := startWithConsole(t, "mqtt-0", o)
			o.Program = program
			other, otherOp := startWithConsole(t, "mqtt-1", o, "maxConn=110")
			op.awaitRunning("mqtt-1")
			b := startBalancer(t, []*broker.Broker{drained, other})
			f := startRetryingFleet(t, "drain-share/will", devices, drained.TCP, b.addr, other)

			op.await("nodes drain mqtt-0 --keep 0 --over 2s", 0, "^draining")
			otherOp.await("nodes", 0, "mqtt-0 .* draining")
			op.await("events", 0, "drain ended early.*mqtt-1 .* limit maxConn: too many connections for this user")
			testutil.Eventually(t, "all devices are online", func() bool { return f.online.Load() == devices })
			outlastWills()
			if f.wills.Len() > 0 {
				t.Errorf("got the wills %v", f.wills.Deliveries())
			}
		})
	}
}
