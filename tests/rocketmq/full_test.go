//go:build long

package rocketmq

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// checkDiskFull simulates a full disk on the broker. Once queueFailover has passed, publishes are
// refused with a reason, and so are connections with a persistent session. Reads keep working. When
// space is available again, everything recovers without a node restart.
func (s *site) checkDiskFull() {
	t := s.t
	o := nodeOptions(s.c, "queueFailover=2s")
	o.AllowErrors = true // refusals are logged as errors
	n := broker.Start(t, o)
	var box, offline, late mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, "full", &box).Subscribe(1, "full/#"))
	c := mqtttest.ConnectAsync(t, n.TCP, "full-away", &offline, mqtttest.Persistent)
	testutil.Must(t, c.Subscribe(1, "full/#"))
	c.Disconnect()
	publisher := mqtttest.ConnectAsync(t, n.TCP, "full-publisher", &mqtttest.Inbox{})
	testutil.Must(t, publisher.Publish("full/x", "before", 1))

	b := s.c.Broker(0)
	testutil.Must(t, b.Kill())
	b.DiskFull(true)
	testutil.Must(t, b.Start())
	publish := func(payload string) mqtttest.Result {
		return <-publisher.Send(&mqtt.Publish{QoS: 1, Topic: []byte("full/x"), Payload: []byte(payload)})
	}
	tries := 0
	testutil.Eventually(t, "publishes are refused", func() bool {
		tries++
		a := publish(fmt.Sprint("while full ", tries))
		return a.Err == nil && a.Code >= mqtt.UnspecifiedError
	})
	testutil.Eventually(t, "/readyz reports the full disk", func() bool {
		code, body := readyz(t, n)
		return code == http.StatusServiceUnavailable && strings.Contains(body, "its disk is full") && strings.Contains(body, b.Addr)
	})
	began := time.Now()
	if a := publish("refused"); a.Err != nil || a.Code < mqtt.UnspecifiedError || a.Reason == "" {
		t.Errorf("a publish while the disk is full returned %v %q: %v", a.Code, a.Reason, a.Err)
	}
	if took := time.Since(began); took < time.Second {
		t.Errorf("refused after only %v, although queueFailover is 2s", took)
	}
	if _, err := mqtttest.OpenAsync(n.TCP, "full-away", &offline, mqtttest.Persistent); !mqtttest.IsClosed(err) {
		t.Errorf("resuming a persistent session returned %v, want a closed connection", err)
	}
	reader := mqtttest.ConnectAsync(t, n.TCP, "full-late", &late) // a clean session needs no writes
	testutil.Must(t, reader.Subscribe(1, "full/#"))

	testutil.Must(t, b.Kill())
	b.DiskFull(false)
	testutil.Must(t, b.Start())
	testutil.Eventually(t, "publishes are accepted again", func() bool {
		tries++
		a := publish(fmt.Sprint("after ", tries))
		return a.Check() == nil
	})
	for _, b := range []*mqtttest.Inbox{&box, &late} {
		_, err := b.Await(fmt.Sprint("after ", tries))
		testutil.Must(t, err)
	}
	mqtttest.ResumeAsync(t, n.TCP, "full-away", &offline)
	_, err := offline.Await("before")
	testutil.Must(t, err)
}
