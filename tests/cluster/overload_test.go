//go:build long

package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A broker limited to a quarter of a core accepts a whole fleet that connects at once. The test
// logs the connect rate and, for comparison, the rate with only 20 CONNECTs in flight.
func TestConnectStorm(t *testing.T) {
	t.Setenv("GOMAXPROCS", "1")
	const users = 1000
	var file []byte
	for i := range users {
		// the default of "rocketmqtt passwd"
		hash, err := auth.HashPassword(fmt.Sprint("secret-", i), 10_000)
		testutil.Must(t, err)
		file = fmt.Appendf(file, "device-%d:%s\n", i, hash)
	}
	passwords := filepath.Join(t.TempDir(), "passwords")
	testutil.Must(t, os.WriteFile(passwords, file, 0o600))

	for _, c := range []struct {
		name     string
		devices  int
		rocketMQ bool
		set      []string
	}{
		{"standalone", 10_000, false, nil},
		{"RocketMQ", 10_000, true, nil},
		{"passwords", users, false, []string{"passwordFile=" + passwords}},
	} {
		var rates []float64
		for _, inFlight := range []int{20, c.devices} {
			t.Run(fmt.Sprintf("%s, %d at once", c.name, inFlight), func(t *testing.T) {
				o := broker.Options{Kind: broker.Rocketmqtt, NoRace: true, Set: c.set}
				if c.rocketMQ {
					o.Cluster = rocketmqtest.Shared(t)
				}
				b := broker.Start(t, o)
				limitToQuarterCore(t, b.PID())
				rates = append(rates, connectFleet(t, b.TCP, c.devices, inFlight))
			})
		}
		if len(rates) == 2 {
			t.Logf("%s: connecting all at once reached %.0f%% of the throttled rate", c.name, 100*rates[1]/rates[0])
		}
	}
}

// limitToQuarterCore lets a single-threaded process run for 25 ms of every 100, as a CPU quota
// does.
func limitToQuarterCore(t *testing.T, pid int) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for t.Context().Err() == nil {
			_ = syscall.Kill(pid, syscall.SIGSTOP)
			time.Sleep(75 * time.Millisecond)
			_ = syscall.Kill(pid, syscall.SIGCONT)
			time.Sleep(25 * time.Millisecond)
		}
	}()
	t.Cleanup(func() { <-done })
}

// connectFleet connects devices with persistent sessions and returns the connects per second. A
// device gives up after 10 s, and retries after about a second.
func connectFleet(t *testing.T, addr string, devices, inFlight int) float64 {
	began, slots := time.Now(), make(chan struct{}, inFlight)
	var all sync.WaitGroup
	var retries atomic.Int64
	for i := range devices {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			hello := mqtttest.Hello(fmt.Sprint("device-", i), mqtttest.Persistent)
			hello.HasUsername, hello.Username, hello.HasPassword, hello.Password = true, hello.ClientID, true, fmt.Append(nil, "secret-", i)
			for err := tryConnect(t, addr, hello); err != nil; err = tryConnect(t, addr, hello) {
				if time.Since(began) > connectTimeout {
					t.Errorf("%s could not connect: %v", hello.ClientID, err)
					return
				}
				retries.Add(1)
				// simulates a device's backoff
				time.Sleep(time.Duration(500+i%1000) * time.Millisecond)
			}
		})
	}
	all.Wait()
	rate := float64(devices) / time.Since(began).Seconds()
	t.Logf("%d devices at %.0f per second, with %d retries", devices, rate, retries.Load())
	return rate
}

func tryConnect(t *testing.T, addr string, hello *mqtt.Connect) error {
	conn, err := mqtttest.DialConn(addr, hello.Version)
	if err != nil {
		return err
	}
	var answer any
	err = conn.Send(hello)
	if err == nil {
		answer, err = conn.Read(10 * time.Second)
	}
	if ack, ok := answer.(*mqtt.Connack); !ok || ack.Code != mqtt.Success {
		return errors.Join(fmt.Errorf("unexpected response %+v", answer), err, conn.Close())
	}
	t.Cleanup(func() { _ = conn.Close() })
	return nil
}

// No CONNECT for a persistent session is refused during a burst of telemetry. The test logs the
// maximum latency of messages on another topic, and the rate at which the burst became readable.
func TestBurst(t *testing.T) {
	const publishers, window = 4, 1000
	each := testutil.Scale(t, 2_000_000) / publishers
	o := nodeOptions(rocketmqtest.Shared(t), nil)
	o.NoRace = true
	node := startNodes(t, 1, o)[0]
	probe := mqtttest.Connect(t, node.TCP, mqtttest.Hello("probe"))
	watcher := mqtttest.Connect(t, node.TCP, mqtttest.Hello("watcher"))
	watcher.Subscribe("burst-probe/t", 1)
	probe.Publish("burst/t", "creates the topic", 1)
	var maxLatency time.Duration
	measure := func() {
		sent := time.Now()
		probe.Publish("burst-probe/t", "probe", 1)
		watcher.Receive()
		maxLatency = max(maxLatency, time.Since(sent))
	}
	measure()
	maxLatency = 0

	began, done := time.Now(), make(chan struct{})
	var publishing, connecting sync.WaitGroup
	for p := range publishers {
		publishing.Go(func() {
			if err := publishBurst(node.TCP, p, each, window); err != nil {
				t.Error(err)
			}
		})
	}
	go func() { publishing.Wait(); close(done) }()
	connects := 0
	for running := true; running; connects++ {
		connecting.Go(func() {
			if err := tryConnect(t, node.TCP,
				mqtttest.Hello(fmt.Sprint("device-", time.Now().UnixNano()), mqtttest.Persistent)); err != nil {
				t.Errorf("a CONNECT during the burst failed: %v", err)
			}
		})
		select {
		case <-done:
			running = false
		case <-time.After(100 * time.Millisecond):
		}
		measure() // the last probe is readable only after the whole burst is
	}
	took := time.Since(began)
	connecting.Wait()
	t.Logf("%d messages at %.0f per second, %d CONNECTs, maximum live delivery latency %v",
		each*publishers, float64(each*publishers)/took.Seconds(), connects, maxLatency.Round(time.Millisecond))
}

// publishBurst publishes n QoS 1 messages to many topics, with up to window of them in flight.
func publishBurst(addr string, publisher, n, window int) error {
	conn, _, err := mqtttest.Open(addr, mqtttest.Hello(fmt.Sprint("burst-", publisher)))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	payload := make([]byte, 100)
	for sent, acked := 0, 0; acked < n; acked++ {
		if sent-acked <= window/2 && sent < n {
			var packets []wire.Packet
			for ; sent-acked < window && sent < n; sent++ {
				topic := fmt.Appendf(nil, "burst/%d/%d", publisher, sent%2500)
				packets = append(packets, &mqtt.Publish{Topic: topic, Payload: payload, QoS: 1, PacketID: uint16(sent%60000 + 1)})
			}
			if err := conn.Send(packets...); err != nil {
				return err
			}
		}
		ack, err := mqtttest.Read[mqtt.Ack](conn)
		if err != nil {
			return err
		}
		if ack.Code >= mqtt.UnspecifiedError {
			return &mqtttest.RefusedError{Code: ack.Code}
		}
	}
	return nil
}
