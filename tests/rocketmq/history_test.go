//go:build long

package rocketmq

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	mqttclient "github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func user(key, value string) []mqtt.UserProperty {
	return []mqtt.UserProperty{{Key: []byte(key), Value: []byte(value)}}
}

// checkHistory publishes to an existing first-level topic on one node. The acknowledgments report
// the position of each message in RocketMQ. A client that subscribes later on the other node
// requests the history and receives all of the messages.
func (s *site) checkHistory() {
	t := s.t
	hello := mqtt.Connect{
		Version: mqtt.V5, CleanStart: true, ClientID: []byte("history-publisher"), RequestProblem: true,
		ReceiveMaximum: 100, User: user("rocketmqtt-place", "1"),
	}
	pub, err := mqttclient.Dial(t.Context(), &mqttclient.Options{Addr: s.a.TCP, Connect: hello})
	testutil.Must(t, err)
	rmq := admin(t, s.c)
	var want []string
	for i := range 20 {
		want = append(want, fmt.Sprint("old ", i))
		position := make(chan map[string]string, 1)
		testutil.Must(t, pub.Publish(t.Context(),
			&mqtt.Publish{Topic: []byte("across/history"), Payload: []byte(want[i]), QoS: byte(1 + i%2)}, func(ack *mqtt.Ack, err error) {
				at := map[string]string{}
				if err == nil {
					for _, u := range ack.User {
						at[string(u.Key)] = string(u.Value)
					}
				}
				position <- at
			}))
		at := <-position
		queue, err := strconv.Atoi(at["queue"])
		testutil.Must(t, err)
		if at["topic"] != "across" || at["broker"] == "" {
			t.Errorf("message %d has the wrong position %v", i, at)
		}
		// A broker adds a message to its queue shortly after acknowledging it.
		testutil.Eventually(t, "the message is the last in its queue", func() bool {
			end, err := rmq.MaxOffset(t.Context(), s.c.Broker(0).Addr, "across", int32(queue))
			return err == nil && at["offset"] == fmt.Sprint(end-1)
		}, func() string { return fmt.Sprint(at) })
	}
	testutil.Must(t, pub.Close())

	got := make(chan string, len(want))
	hello.ClientID, hello.User = []byte("history-late"), nil
	sub, err := mqttclient.Dial(t.Context(), &mqttclient.Options{Addr: s.b.TCP, Connect: hello, Message: func(p *mqtt.Publish) bool {
		got <- string(p.Payload)
		return len(got) < cap(got)
	}})
	testutil.Must(t, err)
	_, err = sub.Subscribe(t.Context(), &mqtt.Subscribe{
		Filters: []mqtt.SubscribeFilter{{Filter: []byte("across/history/#"), QoS: 1}}, User: user("rocketmqtt-from", "1h"),
	})
	testutil.Must(t, err)
	testutil.Eventually(t, "the client receives the history", func() bool { return len(got) == cap(got) },
		func() string { return fmt.Sprint(len(got)) })
	testutil.Eventually(t, "the node reports that it has read all messages", func() bool {
		read := int64(0)
		for _, q := range queuesRead(t, s.b.Dir(), "across") {
			read += q.Offset
		}
		return read >= int64(len(want))
	})
	testutil.Must(t, sub.Close())
	close(got)
	if all := slices.Collect(func(yield func(string) bool) {
		for text := range got {
			if !yield(text) {
				return
			}
		}
	}); !slices.Equal(all, want) {
		t.Errorf("got the wrong history: %q", all)
	}
}

// queuesRead asks a node, through the socket in its data directory, how far it has read each queue
// of a RocketMQ topic.
func queuesRead(t *testing.T, dir, topic string) (all []struct{ Offset int64 }) {
	t.Helper()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(dir, "api.sock"))
	}}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://node/api/v1/queues?topic="+topic, http.NoBody)
	testutil.Must(t, err)
	resp, err := (&http.Client{Transport: transport}).Do(req)
	testutil.Must(t, err)
	defer func() { _ = resp.Body.Close() }()
	testutil.Must(t, json.NewDecoder(resp.Body).Decode(&all))
	return all
}
