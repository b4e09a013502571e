package node

import (
	"context"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A subscription survives its session's deletion, and leaves one behind only if it has a name.
func TestSessionsOfTheProgram(t *testing.T) {
	s := startSite(t, "a.port=0")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	got := make(chan string, 100)
	for _, name := range []string{"", "named"} {
		handle := func(context.Context, *store.Record) error {
			got <- name
			return nil
		}
		testutil.Must(t, s.Subscribe(ctx, consumer.Subscription{Filter: "t/" + name, Name: name, Handle: handle}))
	}
	_, err := s.sessions.EndSession(ctx, "$bridge/go/named")
	testutil.Must(t, err)
	testutil.Must(t, s.Publish(ctx, &store.Message{Topic: "t/named", Payload: []byte("1"), QoS: 1, Retain: true}))
	testutil.Receive(t, got)
	cancel()
	testutil.Eventually(t, "only the named session is left, and it expires", func() bool {
		found, _, err := s.store.Clients(&store.ClientQuery{Prefix: store.ConsumerPrefix, Limit: 10})
		return err == nil && len(found) == 1 && found[0].Client == "$bridge/go/named" && found[0].ExpiresAt != 0
	})
}
