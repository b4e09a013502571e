//go:build slow || long

package metrics

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

// Misbehaving clients cannot flood the log. Each kind of problem is limited to a burst of ten lines
// and then one line per second, and long client-supplied names are truncated.
func TestLogIsBounded(t *testing.T) {
	b := start(t, "username=u", "secretKey=k", "bindAddress=127.0.0.1", "allowAnonymous=true", "maxFailedLogins=0")
	long := bytes.Repeat([]byte("x"), 5_000)
	began := time.Now()
	const n = 200
	pub := connect(t, b, "pub")
	for range n {
		c := dial(t, b)
		c.MustSend(&mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: long, HasUsername: true, Username: long})
		if a := mqtttest.Expect[mqtt.Connack](c); a.Code != mqtt.BadUserNameOrPassword {
			t.Fatalf("CONNACK %v", a.Code)
		}
		_ = c.Close()
		c = connect(t, b, string(long))
		c.MustSend(&mqtt.Publish{QoS: 1, PacketID: 1, Topic: []byte("$SYS/x")})
		c.ExpectCode(mqtt.PUBACK, mqtt.TopicNameInvalid)
		c.MustSend(&mqtt.Connect{Version: mqtt.V5})
		mqtttest.Expect[mqtt.Disconnect](c)
		_ = c.Close()
	}
	pub.Publish("t", "", 1)
	limit := int(time.Since(began)/time.Second) + 11
	for _, cause := range []string{"client refused", "publish refused", "client disconnected by the server"} {
		if lines := strings.Count(b.Log(), cause); lines < 1 || lines > limit || limit > n/2 {
			t.Errorf("%d lines of %q, want 1 to %d of %d", lines, cause, limit, n)
		}
	}
	for line := range strings.Lines(b.Log()) {
		if len(line) > 1000 {
			t.Errorf("a line of %d bytes: %.300s", len(line), line)
		}
	}
}
