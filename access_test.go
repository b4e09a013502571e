package rocketmqtt_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// decide behaves as its argument says.
func decide(how string) error {
	switch how {
	case "error":
		return errors.New("no")
	case "panic":
		panic("no")
	case "exit":
		runtime.Goexit()
	case "down":
		return fmt.Errorf("query the database: %w", rocketmqtt.ErrUnavailable)
	case "unsure":
		return context.DeadlineExceeded
	}
	return nil
}

func expectConnack(t *testing.T, b *rocketmqtt.Broker, p *mqtt.Connect, want mqtt.ReasonCode) {
	t.Helper()
	c := mqtttest.Dial(t, b.Addr(), mqtt.V5)
	c.MustSend(p)
	if got := c.ReadConnackCode(); got != want {
		t.Errorf("%s: got %v, want %v", p.ClientID, got, want)
	}
}

func TestFailingFunctionsDenyAccess(t *testing.T) {
	b := start(t, rocketmqtt.Options{
		Authenticate: func(_ context.Context, c rocketmqtt.Client, _ []byte) error { return decide(c.ID) },
		Authorize: func(_ context.Context, _ rocketmqtt.Client, _ rocketmqtt.Action, topic string) error {
			return decide(topic)
		},
	})
	if !strings.HasPrefix(b.Addr(), "127.0.0.1:") {
		t.Errorf("the broker listens on %s", b.Addr())
	}
	c := mqtttest.Connect(t, b.Addr(), mqtttest.Hello("good"))
	for _, how := range []string{"error", "panic", "exit"} {
		expectConnack(t, b, mqtttest.Hello(how), mqtt.NotAuthorized)
		withWill := mqtttest.Hello("will")
		withWill.HasWill, withWill.Will.Topic = true, []byte(how)
		expectConnack(t, b, withWill, mqtt.NotAuthorized)
		if codes := c.TrySubscribe(1, how, "fine"); codes[0] != mqtt.NotAuthorized || codes[1] != mqtt.GrantedQoS1 {
			t.Errorf("%s: SUBACK has %v", how, codes)
		}
		c.MustSend(c.Message(how, "", 1))
		c.ExpectCode(mqtt.PUBACK, mqtt.NotAuthorized)
	}
	expectConnack(t, b, mqtttest.Hello("unsure"), mqtttest.Closed)
	expectConnack(t, b, mqtttest.Hello("down"), mqtttest.Closed)
}

func TestUndecidedFunctionKeepsTheBacklog(t *testing.T) {
	var how atomic.Value
	how.Store("")
	b := start(t, rocketmqtt.Options{
		Authorize: func(context.Context, rocketmqtt.Client, rocketmqtt.Action, string) error {
			return decide(how.Load().(string))
		},
	})
	hello := mqtttest.Hello("device", mqtttest.Persistent)
	c := mqtttest.Connect(t, b.Addr(), hello)
	c.Subscribe("t", 1)
	c.Disconnect()
	publish(t, b, "t", "kept")
	for _, failure := range []string{"unsure", "down"} {
		how.Store(failure)
		expectConnack(t, b, hello, mqtttest.Closed)
	}
	how.Store("")
	mqtttest.Connect(t, b.Addr(), hello).ReceiveMessage("t", "kept", 1)
}

// The calls return only once all of them have begun, so none can have blocked an event loop.
func TestFunctionsMayBlock(t *testing.T) {
	const clients = 40
	var waiting atomic.Int32
	all := make(chan struct{})
	b := start(t, rocketmqtt.Options{Authorize: func(context.Context, rocketmqtt.Client, rocketmqtt.Action, string) error {
		if waiting.Add(1) == clients {
			close(all)
		}
		testutil.Hold(t, all)
		return nil
	}})
	var connected []*mqtttest.Client
	for range clients {
		connected = append(connected, mqtttest.Connect(t, b.Addr(), mqtttest.Hello("")))
	}
	for _, c := range connected {
		c.MustSend(c.Message("t", "", 1))
	}
	for _, c := range connected {
		if ack := c.ExpectAck(mqtt.PUBACK, c.LastID); ack.Code >= mqtt.UnspecifiedError {
			t.Fatal(ack.Code)
		}
	}
}

func TestSettingsCannotBypassTheFunctions(t *testing.T) {
	for key, value := range map[string]string{"allowAnonymous": "true", "login": "anonymous", "httpAclUrl": "http://localhost/acl"} {
		_, err := rocketmqtt.Start(t.Context(), rocketmqtt.Options{
			Set:          map[string]string{key: value},
			Authenticate: func(context.Context, rocketmqtt.Client, []byte) error { return nil },
			Authorize:    func(context.Context, rocketmqtt.Client, rocketmqtt.Action, string) error { return nil },
		})
		if err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", key, err)
		}
	}
}
