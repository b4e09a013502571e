//go:build slow || long

package limits

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// smallLimit is the smallest memoryLimit.
const smallLimit = 64 * mib

func startSmall(t *testing.T, set ...string) *broker.Broker {
	t.Helper()
	return start(t, append(set, fmt.Sprint("memoryLimit=", smallLimit))...)
}

func expectPeakBelow(t *testing.T, b *broker.Broker, limit int64) {
	t.Helper()
	peak, err := b.PeakRSS()
	testutil.Must(t, err)
	t.Logf("peak: %d MiB of %d, CPU time: %s", peak/mib, limit/mib, cpuTime(t, b))
	if peak >= limit {
		t.Errorf("resident memory reached %d KiB, and memoryLimit is %d", peak/kib, limit/kib)
	}
}

// expectNoShortage checks that the broker has stayed within smallLimit without refusing clients.
func expectNoShortage(t *testing.T, b *broker.Broker) {
	t.Helper()
	if strings.Contains(b.Log(), "refusing new connections") {
		t.Errorf("the broker has run out of memory:\n%s", b.Log())
	}
	expectPeakBelow(t, b, smallLimit)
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
			b := startSmall(t, "retentionBytes=48MB")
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
			expectNoShortage(t, b)
		})
	}
}

// incompressible returns a payload that takes its full size in the view.
func incompressible(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b) // never fails
	return b
}

func TestManyLargeWillsAreDue(t *testing.T) {
	const clients, delay = 1500, 15
	b := startSmall(t)
	var connecting errgroup.Group
	connecting.SetLimit(4)
	for i := range clients {
		connecting.Go(func() error {
			p := makePersistent(hello(mqtt.V5, fmt.Sprint("device-", i)))
			p.HasWill, p.Will = true, mqtt.Will{Topic: []byte("status"), Payload: incompressible(15 * kib), QoS: 1, Delay: delay}
			c, _, err := openPatiently(b.TCP, p)
			if err != nil {
				return err
			}
			return c.Close()
		})
	}
	testutil.Must(t, connecting.Wait())
	archive := mqtttest.Connect(t, b.TCP, makePersistent(hello(mqtt.V5, "archive")))
	archive.Subscribe("last", 1)
	archive.Disconnect()
	last := makePersistent(hello(mqtt.V5, "last"))
	last.HasWill, last.Will = true, mqtt.Will{Topic: []byte("last"), Payload: []byte("gone"), QoS: 1, Delay: delay + 1}
	mqtttest.Connect(t, b.TCP, last).Drop()

	due := time.Now().Add((delay + 2) * time.Second)
	b.Stop()
	testutil.Eventually(t, "all wills are due", func() bool { return time.Now().After(due) })
	b.Start()
	mqtttest.Connect(t, b.TCP, makePersistent(hello(mqtt.V5, "archive"))).ExpectMessage("last", "gone", 1)
	expectNoShortage(t, b)
}

// transfer exports the data of a small broker and imports it into another, and checks both.
func transfer(t *testing.T, from *broker.Broker, check func(*testing.T, *broker.Broker)) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "export")
	from.Run("export", file)
	check(t, from)
	to := startSmall(t)
	to.Run("import", file)
	check(t, to)
}

func TestTransferOfLargeRetainedMessages(t *testing.T) {
	b := startSmall(t)
	camera := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "camera"))
	for i := range 150 {
		camera.PublishRetained(fmt.Sprint("snapshots/", i), string(incompressible(300*kib)), 1)
	}
	transfer(t, b, func(t *testing.T, b *broker.Broker) { expectPeakBelow(t, b, smallLimit) })
}

func TestTransferOfLongBacklog(t *testing.T) {
	b := startSmall(t)
	leaveSessions(t, b.TCP, 1, 1, func(int, int) string { return "readings" })
	testutil.Must(t, publishAll(b.TCP, "sensor", func(yield func(string, []byte) bool) {
		for i := 0; i < 300_000 && yield("readings", []byte("21.5")); i++ {
		}
	}))
	transfer(t, b, expectNoShortage)
}

func TestWatchesOfLargeMessages(t *testing.T) {
	const cameras = 12
	console := porttest.Addr(t)
	b := startSmall(t, broker.ConsoleAt(console))
	for i := range cameras {
		broker.MustCall(t, console, http.MethodGet, fmt.Sprint("/messages?filter=cameras/", i), "")
	}
	c, frame := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "cameras")), strings.Repeat("x", 150*kib)
	for i := range 30 * cameras {
		c.Publish(fmt.Sprint("cameras/", i%cameras), frame, 0)
		c.Ping()
	}
	if listed := broker.MustCall(t, console, http.MethodGet, "/messages?filter=cameras/0", ""); !strings.Contains(listed, `"count":30`) {
		t.Errorf("the watch has not seen all messages: %.200s", listed)
	}
	expectNoShortage(t, b)
}

func TestConcurrentLargeRequests(t *testing.T) {
	console := porttest.Addr(t)
	b := startSmall(t, broker.ConsoleAt(console))
	url := "http://" + console + "/api/v1/publish"
	body := `{"topic": "firmware", "payload": "` + strings.Repeat("x", 3900*kib) + `"}`
	var requests sync.WaitGroup
	for range 6 {
		requests.Go(func() {
			for range 6 {
				r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
				if err != nil {
					t.Error(err)
					return
				}
				// The broker may refuse a request, and close the connection before it has arrived.
				if resp, err := http.DefaultClient.Do(r); err == nil {
					_ = resp.Body.Close()
				}
			}
		})
	}
	requests.Wait()
	broker.MustCall(t, console, http.MethodPost, "/publish", `{"topic": "firmware", "payload": "`+strings.Repeat("x", 900*kib)+`"}`)
	expectPeakBelow(t, b, smallLimit)
}
