//go:build slow || long

package limits

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// smallLimit is the smallest memoryLimit.
const smallLimit = 64 * mib

func expectPeakBelow(t *testing.T, b *broker.Broker, limit int64) {
	t.Helper()
	peak, err := b.PeakRSS()
	testutil.Must(t, err)
	t.Logf("peak: %d MiB of %d, CPU time: %s", peak/mib, limit/mib, cpuTime(t, b))
	if peak >= limit {
		t.Errorf("resident memory reached %d KiB, and memoryLimit is %d", peak/kib, limit/kib)
	}
}

// leaveSessions creates offline sessions, like a device that takes a new client ID at each startup.
func leaveSessions(t *testing.T, addr string, sessions, filters int, filter func(session, i int) string) {
	t.Helper()
	var clients errgroup.Group
	clients.SetLimit(8)
	for session := range sessions {
		clients.Go(func() error {
			c, _, err := openPatiently(addr, makePersistent(hello(mqtt.V5, fmt.Sprint("old-", session))))
			if err != nil {
				return err
			}
			defer c.Close()
			var all []string
			for i := range filters {
				all = append(all, filter(session, i))
			}
			ack, err := mqtttest.Call[mqtt.Suback](c, mqtttest.Subscription(1, 1, all...))
			if err == nil && ack.Codes[filters-1] != 1 {
				err = fmt.Errorf("SUBACK has codes %v", ack.Codes)
			}
			return err
		})
	}
	testutil.Must(t, clients.Wait())
}

// Retention has to look at every stored filter, and must not load them all at once.
func TestRetentionOverManyStoredFilters(t *testing.T) {
	padding := strings.Repeat("x", 8*kib)
	for name, c := range map[string]struct {
		sessions, filters int
		filter            func(session, i int) string
		hasExpired        bool // each session has missed a message that has expired
	}{
		"distinct": {2200, 50, func(session, i int) string { return fmt.Sprintf("devices/old-%d/set/%d", session, i) }, false},
		"long":     {1500, 4, func(session, i int) string { return fmt.Sprintf("devices/%d/%d/%s", session, i, padding) }, false},
		"expired":  {2200, 50, func(session, i int) string { return fmt.Sprintf("news/%d/old-%d/#", i, session) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			b := start(t, fmt.Sprint("memoryLimit=", smallLimit), "retentionBytes=48MB")
			leaveSessions(t, b.TCP, c.sessions, c.filters, c.filter)
			camera := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "camera"))
			for session := 0; c.hasExpired && session < c.sessions; session++ {
				name := strings.TrimSuffix(c.filter(session, 0), "#")
				m := &mqtt.Publish{QoS: 1, PacketID: 1, Topic: []byte(name), HasMessageExpiry: true, MessageExpiry: 1}
				_, err := mqtttest.Call[mqtt.Ack](camera.Conn, m)
				testutil.Must(t, err)
			}

			// The log turns over twice.
			frame := strings.Repeat("x", 200*kib)
			for range 100 * mib / len(frame) {
				camera.Publish("camera", frame, 1)
				neighbor, _, err := mqtttest.Open(b.TCP, hello(mqtt.V5, ""))
				testutil.Must(t, err)
				_ = neighbor.Close()
			}
			testutil.Eventually(t, "retention has deleted a segment", func() bool { return strings.Contains(b.Log(), "freed space") })
			if strings.Contains(b.Log(), "refusing new connections") {
				t.Errorf("the broker has run out of memory:\n%s", b.Log())
			}
			expectPeakBelow(t, b, smallLimit)
		})
	}
}
