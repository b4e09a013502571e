package admin_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// A client is found while it is connected and while it has a stored session. An unknown client is
// not found.
func TestClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		c := n.Connect("dev-1", func(p *mqtt.Connect) { p.HasUsername, p.Username, p.KeepAlive = true, []byte("alice"), 60 })
		c.TrySubscribe(1, "a/+", "$share/g/b/#")
		c.MustSend(&mqtt.Publish{PacketID: 7, QoS: 1, Topic: []byte("a/1"), Payload: []byte("x")})
		mqtttest.Await[mqtt.Publish](c) // receive the message without acknowledging it

		one, err := n.Cluster().Client(t.Context(), "dev-1")
		if err != nil {
			t.Fatal(err)
		}
		if one.State != admin.Online || one.User != "alice" ||
			one.Session == nil || one.Session.Expiry != 3600 || one.Session.Expires != nil {
			t.Errorf("connected: %+v %+v", one, one.Session)
		}
		at := one.Connection
		if at == nil || at.Protocol != "MQTT 5" || at.KeepAlive != 60 || at.Since.IsZero() || at.Received != 1 ||
			at.Sent != 1 || at.Unacknowledged != 1 || at.Window != 100 || at.Behind {
			t.Errorf("connection: %+v", at)
		}
		if len(one.Filters) != 2 || one.Filters[0].Filter != "$share/g/b/#" || one.Filters[1].Filter != "a/+" ||
			one.Filters[1].QoS != 1 || one.Filters[1].Partly {
			t.Errorf("filters: %+v", one.Filters)
		}

		c.MustSend(&mqtt.Disconnect{})
		testutil.Eventually(t, "the client is offline", func() bool {
			one, err = n.Cluster().Client(t.Context(), "dev-1")
			return err == nil && one.State == admin.Offline && one.Session.Expires != nil
		})
		if one.Connection != nil || one.User != "alice" || len(one.Filters) != 2 {
			t.Errorf("offline: %+v", one)
		}

		var adminErr *admin.Error
		_, err = n.Cluster().Client(t.Context(), "dev-2")
		if !errors.As(err, &adminErr) || adminErr.Kind != admin.NotFound || adminErr.Hint == "" {
			t.Errorf("unknown client: %v", err)
		}
	})
}
