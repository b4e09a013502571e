//go:build slow || long

package limits

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// withShares adds a second identity to the anonymous clients, so that they get only their share.
func withShares(settings ...string) []string {
	return append(settings, "username=app", "secretKey=secret", "allowAnonymous=true")
}

// A home in which everything is one user fits into the smallest memoryLimit, so none of it may be
// refused, also while retention goes through the sessions that a faulty device has left behind.
func TestHomeFitsAsOneUser(t *testing.T) {
	b := start(t, withShares(fmt.Sprint("memoryLimit=", smallLimit), "retentionBytes=48MB")...)
	leaveSessions(t, b.TCP, 2200, 50, func(session, i int) string { return fmt.Sprintf("devices/old-%d/set/%d", session, i) })
	dashboard := mqtttest.Connect(t, b.TCP, hello(mqtt.V311, "dashboard"))
	for i := range 3000 {
		dashboard.Subscribe(fmt.Sprintf("zigbee2mqtt/device-%d/state", i), 0)
	}

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var camera errgroup.Group
	lens := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "camera"))
	next := time.Now()
	camera.Go(func() error {
		picture := &mqtt.Publish{QoS: 1, PacketID: 1, Retain: true, Topic: []byte("camera/picture"), Payload: make([]byte, 500_000)}
		for ; ctx.Err() == nil; next = next.Add(time.Second / 20) {
			testutil.WaitUntil(next)
			if err := sendAndAwait(lens.Conn, picture); err != nil {
				return err
			}
		}
		return nil
	})

	testutil.Eventually(t, "retention has begun", func() bool { return strings.Contains(b.Log(), "freed space") })
	for i, began := 0, time.Now(); i < 150; i++ {
		testutil.WaitUntil(began.Add(time.Duration(i) * time.Second / 20))
		plug := mqtttest.Connect(t, b.TCP, hello(mqtt.V311, fmt.Sprint("plug-", i)))
		for j := range 3 {
			plug.Subscribe(fmt.Sprintf("cmnd/plug-%d/%d", i, j), 0)
		}
	}
	stop()
	testutil.Must(t, camera.Wait())
	t.Logf("the camera ends %s behind its schedule", max(time.Since(next), 0).Round(time.Millisecond))
	expectPeakBelow(t, b, smallLimit)
}

func sendAndAwait(c *wire.Conn, messages ...wire.Packet) error {
	if err := c.Send(messages...); err != nil {
		return err
	}
	return awaitAcks(c, 1, len(messages))
}

// If a few connections take the memory, status names them, and its first remedy ends the shortage.
func TestMemoryBlame(t *testing.T) {
	type hoarding struct {
		version mqtt.Version
		clients int // enough for 18 MB
		hoard   func(*wire.Conn) error
	}
	cases := map[string]hoarding{"long topic aliases": {mqtt.V5, 8, assignLongAliases}}
	if testutil.Long { // it takes two million messages, and MQTT 3 has no limit for them
		cases["unreleased QoS 2 messages"] = hoarding{mqtt.V311, 36, leaveUnreleased}
	}

	for name, c := range cases {
		for _, isolation := range []string{"isolateUsers=true", "isolateUsers=false"} {
			t.Run(name+", "+isolation, func(t *testing.T) {
				b := start(t, withShares(fmt.Sprint("memoryLimit=", smallLimit), isolation, "flushDiskType=ASYNC_FLUSH")...)
				// They connect first, because with isolateUsers their user's share would stop them.
				var hoarders []*mqtttest.Client
				for i := range c.clients {
					hoarders = append(hoarders, mqtttest.Connect(t, b.TCP, hello(c.version, fmt.Sprint("pump-", i))))
				}
				for _, hoarder := range hoarders {
					testutil.Must(t, c.hoard(hoarder.Conn))
				}

				named := regexp.MustCompile(`led by "pump-(\d+)".*\n +Remedy +disconnect those clients`)
				testutil.Eventually(t, "status names a client", func() bool { return named.MatchString(b.Diagnose("status")) })
				disconnected := map[int]bool{} // their memory is freed a moment later
				testutil.Eventually(t, "disconnecting the named clients ends the shortage", func() bool {
					status := b.Diagnose("status")
					if m := named.FindStringSubmatch(status); m != nil {
						if i, _ := strconv.Atoi(m[1]); !disconnected[i] {
							disconnected[i] = true
							b.Run("clients", "disconnect", "pump-"+m[1], "--yes")
							hoarders[i].Drop()
						}
					}
					meter, _, err := mqtttest.Open(b.TCP, hello(mqtt.V5, "meter"))
					return err == nil && meter.Close() == nil && !strings.Contains(status, "MemoryShort")
				})
			})
		}
	}
}

func assignLongAliases(c *wire.Conn) error {
	var all []wire.Packet
	for i := range uint16(32) {
		name := fmt.Appendf(nil, "pump/%d/%s", i, strings.Repeat("x", 65_000))
		all = append(all, &mqtt.Publish{QoS: 1, PacketID: i + 1, TopicAlias: i + 1, Topic: name})
	}
	return sendAndAwait(c, all...)
}

// leaveUnreleased publishes a QoS 2 message with each packet ID, and never sends PUBREL.
func leaveUnreleased(c *wire.Conn) error {
	const batch = 257 // divides the number of packet IDs
	for first := 1; first < 1<<16; first += batch {
		var all []wire.Packet
		for id := range batch {
			all = append(all, &mqtt.Publish{QoS: 2, PacketID: uint16(first + id), Topic: []byte("pump")})
		}
		if err := sendAndAwait(c, all...); err != nil {
			return err
		}
	}
	return nil
}
