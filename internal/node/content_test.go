package node_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

// simulateValidating starts a node whose validator does what the payload says.
func simulateValidating(t *testing.T, settings ...string) *operatedNode {
	validator := auth.ValidateBy(func(ctx context.Context, _ *auth.Request, m *auth.Content) error {
		switch string(m.Payload) {
		case "offline", "hot":
			return errors.New("out of range")
		case "down":
			return auth.ErrFunctionUnavailable
		case "hang":
			<-ctx.Done()
			return ctx.Err()
		}
		return nil
	})
	settings = append(settings, "consolePort=9100", "consoleAddress=127.0.0.1", consoleUsersSetting(t))
	return &operatedNode{simulateWith(t, node.Control{Validator: validator}, time.Now(), 10<<30, settings...), "127.0.0.1:9100"}
}

func TestRefusedContentIsCountedAndExplained(t *testing.T) {
	for _, mode := range []string{"acknowledge", "close"} {
		synctest.Test(t, func(t *testing.T) {
			n := simulateValidating(t, "delayedPublish=true", "deniedPublish="+mode)
			v5, v3 := n.Connect("v5"), n.Connect("v3", mqtttest.V311)
			v5.MustSend(v5.Message("$delayed/5/oven/5", "hot", 1))
			v5.ExpectCode(mqtt.PUBACK, mqtt.PayloadFormatInvalid)
			v3.MustSend(v3.Message("oven/3", "hot", 0))
			n.Dial(mqtt.V5).MustSend(mqtttest.Hello("dying", withRetainedWill("status", 1)))
			v5.MustSend(v5.Message("pump", "down", 0))

			if got := n.Node().Metric("publishes_refused_total", "invalid"); got != 2 {
				t.Errorf("%s: %d messages are counted as invalid, want 2", mode, got)
			}
			for _, question := range []string{"oven/5", "oven/3", "--client dying"} {
				n.expectOutput("explain "+question, `CAUSE .*refused the content of the .*: "out of range"`, "function Validate")
			}
			n.expectOutput("explain pump", "CAUSE .*was refused", "function Validate could not decide")
		})
	}
}

func TestSlowValidatorDelaysOnlyItsMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := simulateValidating(t)
		reader, slow := n.Connect("reader"), n.Connect("slow")
		reader.Subscribe("#", 1)
		began := time.Now()
		slow.MustSend(slow.Message("t", "before", 1), slow.Message("t", "hang", 1), slow.Message("t", "after", 1))
		slow.ExpectAck(mqtt.PUBACK, 1)
		reader.ReceiveMessage("t", "before", 1)
		n.Connect("other").Publish("t", "meanwhile", 1)
		reader.ReceiveMessage("t", "meanwhile", 1)
		if waited := time.Since(began); waited >= time.Second {
			t.Errorf("other messages waited for %v", waited)
		}

		time.Sleep(5 * time.Second)
		if ack := slow.ExpectAck(mqtt.PUBACK, 2); ack.Code != mqtt.ImplementationSpecific {
			t.Errorf("the timeout was answered with %v", ack.Code)
		}
		slow.ExpectCode(mqtt.PUBACK, mqtt.Success)
		reader.ReceiveMessage("t", "after", 1)

		began = time.Now()
		slow.MustSend(slow.Message("t", "hang", 1))
		n.Connect("slow")
		if waited := time.Since(began); waited >= time.Second {
			t.Errorf("the takeover waited for %v", waited)
		}
	})
}

// An MQTT 3 client repeats an undecided message on its next connection, so the messages that follow
// it must not be stored while the connection stays open for an earlier acknowledgment.
func TestNoMessageOvertakesAnUndecidedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := simulateValidating(t)
		reader, c := n.Connect("reader"), n.Connect("c", mqtttest.V311, mqtttest.Persistent)
		reader.Subscribe("#", 1)
		n.slowDown(errorfs.OpFileSyncData, time.Second)
		c.MustSend(c.Message("t", "first", 1), c.Message("t", "down", 1), c.Message("t", "third", 1), c.Message("t", "fourth", 0))
		c.ExpectAck(mqtt.PUBACK, 1)
		if got := c.ReadToEnd(); len(got) > 0 {
			t.Errorf("the later messages got %v", got)
		}

		n.Connect("other").Publish("t", "end", 1)
		reader.ReceiveMessage("t", "first", 1)
		reader.ReceiveMessage("t", "end", 1)
	})
}
