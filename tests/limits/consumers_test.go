//go:build long

package limits

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Twenty bridges and webhooks are down while small messages and the largest ones arrive, and then
// all recover at once.
func TestConsumersThatAreDown(t *testing.T) {
	const limit, each, largest, large, small = 64 << 20, 10, 1<<20 - 100, 16, 300
	var up atomic.Bool
	var posted atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		head := make([]byte, 200)
		_, _ = io.ReadFull(r.Body, head)
		_, _ = io.Copy(io.Discard, r.Body)
		if !up.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else if bytes.Contains(head, []byte(`"qos":1`)) {
			posted.Add(1)
		}
	}))
	t.Cleanup(server.Close)
	remote := start(t)
	archive := mqtttest.ConnectAsync(t, remote.TCP, "archive", new(mqtttest.Inbox), mqtttest.Persistent)
	testutil.Must(t, archive.Subscribe(1, "data/last"))
	archive.Disconnect()
	remote.Stop()
	set := []string{"memoryLimit=64MB"}
	for i := range each {
		hook, link := fmt.Sprint("webhook.w", i), fmt.Sprint("bridge.b", i)
		set = append(set, hook+".url="+server.URL, hook+".topics=data/#", link+".address="+remote.TCP, link+".topics=data/# out 1")
	}
	b := start(t, set...)
	check := func(when string) {
		checkServing(t, b)
		if strings.Contains(b.Log(), "refusing new connections") {
			t.Errorf("%s: clients were locked out", when)
		}
		peak, err := b.PeakRSS()
		t.Logf("%s: at most %d MiB", when, peak>>20)
		if err != nil || peak > limit {
			t.Errorf("the limit is %d MiB (%v)", limit>>20, err)
		}
	}
	c := mqtttest.Connect(t, b.TCP, mqtttest.Hello("camera"))
	for i := range large + small {
		size := 20_000
		if i < large {
			size = largest
		}
		for qos := range byte(2) { // JSON needs six bytes for each of these
			c.Publish(fmt.Sprint("data/", i), strings.Repeat("\x01", size), qos)
		}
	}
	c.Publish("data/last", "last", 1)
	check("down")
	b.Kill()
	b.Start()
	check("after a restart")

	up.Store(true)
	remote.Start()
	inbox := new(mqtttest.Inbox)
	mqtttest.ResumeAsync(t, remote.TCP, "archive", inbox)
	if !testutil.Within(3*time.Minute, func() bool { return posted.Load() >= each*(large+small+1) && inbox.Len() >= each }) {
		t.Errorf("%d messages were posted, and %d bridges have finished", posted.Load(), inbox.Len())
	}
	check("recovered")
}
