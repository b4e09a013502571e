package rocketmqtt_test

import (
	"context"
	"errors"
	"testing"

	"github.com/rocketmqtt/rocketmqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestEachFailureMatchesOneError(t *testing.T) {
	expect := func(err, want error) {
		t.Helper()
		for _, e := range []error{
			rocketmqtt.ErrUnavailable, rocketmqtt.ErrStopped, rocketmqtt.ErrInvalid, rocketmqtt.ErrTooLarge, rocketmqtt.ErrFull,
			rocketmqtt.ErrNotRetained, rocketmqtt.ErrNameInUse, context.Canceled,
		} {
			if errors.Is(err, e) != errors.Is(want, e) {
				t.Errorf("errors.Is(%v, %v) is %v", err, e, errors.Is(err, e))
			}
		}
	}
	set := map[string]string{"maxRetainedTopicNum": "1", "delayedPublish": "true", "maxDelayedMessages": "1", "maxPacketSizeInByte": "1MB"}
	b, ctx := start(t, rocketmqtt.Options{Set: set}), t.Context()
	retain := func(topic string, size int) error {
		return b.Publish(ctx, rocketmqtt.Message{Topic: topic, Payload: make([]byte, size), QoS: 1, Retain: true})
	}
	ignore := func(context.Context, rocketmqtt.Message) error { return nil }
	testutil.Must(t, errors.Join(retain("t/1", 1), retain("$delayed/600/t", 1), b.Subscribe(ctx, "t", "taken", ignore)))
	expect(retain("t/2", 1), rocketmqtt.ErrNotRetained)
	expect(retain("t/1", 5<<20), rocketmqtt.ErrTooLarge)
	expect(retain("$delayed/600/t", 1), rocketmqtt.ErrFull)
	for _, topic := range []string{"#", "$SYS/t", "$delayed/soon/t"} {
		expect(retain(topic, 1), rocketmqtt.ErrInvalid)
	}
	expect(b.Publish(ctx, rocketmqtt.Message{Topic: "t", QoS: 3}), rocketmqtt.ErrInvalid)
	expect(b.Subscribe(ctx, "#/t", "", ignore), rocketmqtt.ErrInvalid)
	expect(b.Subscribe(ctx, "t", "taken", ignore), rocketmqtt.ErrNameInUse)
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	expect(b.Publish(canceled, rocketmqtt.Message{Topic: "t"}), context.Canceled)
	testutil.Must(t, b.Close())
	expect(retain("t/1", 1), rocketmqtt.ErrStopped)
	expect(b.Subscribe(ctx, "t", "", ignore), rocketmqtt.ErrStopped)

	b = start(t, rocketmqtt.Options{Set: map[string]string{"diskReserve": "1048576GB"}})
	expect(retain("t/1", 1), rocketmqtt.ErrFull)
}
