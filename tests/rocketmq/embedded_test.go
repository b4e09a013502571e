//go:build long

package rocketmq

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Two Go programs use the same durable name. The second stands by, and then continues with the
// message that the first has not acknowledged.
func TestDurableSubscriptionMovesBetweenPrograms(t *testing.T) {
	set := map[string]string{}
	for _, pair := range nodeOptions(rocketmqtest.Shared(t), "staticFirstTopics=programs").Settings() {
		key, value, _ := strings.Cut(pair, "=")
		set[key] = value
	}
	calls := make(chan string, 100)
	start := func(name, fails string) *rocketmqtt.Broker {
		b, err := rocketmqtt.Start(t.Context(), rocketmqtt.Options{Set: set})
		testutil.Must(t, err)
		t.Cleanup(func() { testutil.Must(t, b.Close()) })
		testutil.Must(t, b.Subscribe(t.Context(), "programs/#", "worker", func(ctx context.Context, m rocketmqtt.Message) error {
			calls <- name + " " + string(m.Payload)
			if string(m.Payload) == fails {
				<-ctx.Done()
				return errors.New("interrupted")
			}
			return nil
		}))
		return b
	}
	first, second := start("first", "b"), start("second", "")
	for _, payload := range []string{"a", "b", "c"} {
		testutil.Must(t, second.Publish(t.Context(), rocketmqtt.Message{Topic: "programs/1", Payload: []byte(payload), QoS: 1}))
	}
	for _, want := range []string{"first a", "first b", "second b", "second c"} {
		if got := testutil.Receive(t, calls); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
		if want == "first b" {
			testutil.Must(t, first.Close())
		}
	}
}
