package admin_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

// mustFail asserts that err is an admin.Error of the given kind, with a title and a hint.
func mustFail(t *testing.T, err error, kind admin.Kind) {
	t.Helper()
	var adminErr *admin.Error
	if !errors.As(err, &adminErr) || adminErr.Kind != kind || adminErr.Title == "" || adminErr.Hint == "" {
		t.Errorf("%#v, want kind %d and a hint", err, kind)
	}
}

// A disconnected client receives the reason code and keeps its session.
func TestDisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		c := n.Connect("dev-1")
		c.TrySubscribe(1, "a")
		if _, err := n.Cluster().Disconnect(t.Context(), "dev-1"); err != nil {
			t.Fatal(err)
		}
		if d := mqtttest.Await[mqtt.Disconnect](c); d.Code != mqtt.AdministrativeAction {
			t.Errorf("DISCONNECT reason code %v", d.Code)
		}
		one, err := n.Cluster().Client(t.Context(), "dev-1")
		if err != nil || one.State != admin.Offline || len(one.Filters) != 1 {
			t.Errorf("after the disconnect: %+v, %v", one, err)
		}
		_, err = n.Cluster().Disconnect(t.Context(), "dev-1")
		mustFail(t, err, admin.Conflict)
		_, err = n.Cluster().Disconnect(t.Context(), "dev-2")
		mustFail(t, err, admin.NotFound)
	})
}

// EndSession deletes the session whether or not the client is connected.
func TestEndSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		for _, offline := range []bool{false, true} {
			c := n.Connect("dev-1")
			c.TrySubscribe(1, "a")
			if offline {
				c.MustSend(&mqtt.Disconnect{})
				n.AwaitEnd("dev-1")
			}
			cluster, done := n.Cluster(), make(chan error, 1)
			go func() {
				_, err := cluster.EndSession(t.Context(), "dev-1")
				done <- err
			}()
			if !offline {
				mqtttest.Await[mqtt.Disconnect](c)
			}
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			_, err := n.Cluster().EndSession(t.Context(), "dev-1")
			mustFail(t, err, admin.NotFound)
			if _, err := n.Cluster().Client(t.Context(), "dev-1"); err == nil {
				t.Error("the client still exists")
			}
		}
	})
}

// An operator's message reaches subscribers just like a client's.
func TestPublish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		c := n.Connect("dev-1")
		c.TrySubscribe(1, "a/#")
		done, err := n.Admin().Publish(t.Context(), &admin.Message{
			Topic: "a/b", Payload: []byte("on"), QoS: 1, Retain: true, Expiry: 100, ContentType: "text/plain",
			ResponseTopic: "r", UserProperties: map[string]string{"k": "v"},
		})
		if err != nil || !done.Retained {
			t.Fatalf("%+v, %v", done, err)
		}
		p := mqtttest.Await[mqtt.Publish](c)
		var of mqtt.Properties
		if err := of.Decode(p.Forward); err != nil {
			t.Fatal(err)
		}
		if string(p.Payload) != "on" || string(of.ContentType) != "text/plain" || string(of.ResponseTopic) != "r" ||
			len(of.User) != 1 || !p.HasMessageExpiry {
			t.Errorf("the subscriber received %+v %+v", p, of)
		}
		for _, topic := range []string{"", "a/+", "$SYS/x", "a\x01b", "a\xff"} {
			if _, err := n.Admin().Publish(t.Context(), &admin.Message{Topic: topic}); err == nil {
				t.Errorf("the topic %q was accepted", topic)
			}
		}
	})
}

// Retained messages are listed by filter, and are only cleared if the caller gives the correct
// count.
func TestRetained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		c := n.Connect("dev-1")
		for i := range 5 {
			c.PublishRetained(fmt.Sprintf("a/%d", i), "on", 1)
		}
		c.PublishRetained("b", "\xff\x00", 1)
		all, err := n.Admin().Retained("a/#", "", 100)
		if err != nil || len(all.Messages) != 5 || all.Next != "" || *all.Messages[0].Payload != "on" || all.Messages[0].Size != 2 {
			t.Fatalf("%+v, %v", all, err)
		}
		if b, err := n.Admin().Retained("b", "", 1); err != nil || *b.Messages[0].Payload != "ff00" || b.Messages[0].Encoding != "hex" {
			t.Errorf("binary payload: %+v, %v", b, err)
		}
		_, err = n.Admin().ClearRetained(t.Context(), "a/#", 4)
		mustFail(t, err, admin.Conflict)
		if cleared, err := n.Admin().ClearRetained(t.Context(), "a/#", 5); err != nil || cleared != 5 {
			t.Errorf("%d cleared, %v", cleared, err)
		}
		if all, err := n.Admin().Retained("#", "", 100); err != nil || len(all.Messages) != 1 {
			t.Errorf("remaining messages: %+v, %v", all, err)
		}
		for _, filter := range []string{"", "a/#/b", "$p2p", "a\x00"} {
			_, err := n.Admin().Retained(filter, "", 1)
			mustFail(t, err, admin.Invalid)
		}
	})
}
