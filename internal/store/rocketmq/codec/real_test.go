//go:build long

package codec

import (
	"bytes"
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// awkwardMessages returns messages that a store with text-only properties might corrupt.
func awkwardMessages() []*store.Message {
	forward := func(p mqtt.Properties) []byte { return p.Append(nil) }
	longest := strings.Repeat("x", MaxProperties-len("originMqttTopic\x01\x02")-len(commonProps+alwaysProps+qos1Props+notEmptyProps)-
		len("UNIQ_KEY\x01\x02mqttNode\x01\x02"+testKey+testNode))
	return []*store.Message{
		fullMessage(),
		{Topic: "real/empty", QoS: 2},
		// Exactly MaxProperties bytes. If that limit is too high, the next message gets corrupted.
		{Topic: longest, Payload: []byte("x"), QoS: 1},
		{Topic: "a,b/%LMQ%c,\u2605/\U0001F680/\uFFFF/\x7F\x1F", Payload: []byte(emptyBody)},
		{Topic: "a\x01DELAY\x013\x02INNER_MULTI_DISPATCH\x01%LMQ%x", Payload: []byte("x"), QoS: 1},
		{Topic: "real/five", Payload: []byte{0}, QoS: 1, Forward: forward(mqtt.Properties{
			ContentType: []byte("\x00"[:0]), ResponseTopic: []byte("\x02"), CorrelationData: []byte("\x00\u0080\u07FF"),
			User: []mqtt.UserProperty{{Key: []byte("TIMER_DELAY_SEC"), Value: []byte("9")}, {}, {Key: []byte("\x01\x02")}},
		})},
		{Topic: "real/last", Payload: bytes.Repeat([]byte{1, 2}, 50_000), QoS: 1, Origin: math.MaxUint64, Expires: math.MaxInt64},
	}
}

// Messages survive a round trip through a real broker when they are sent in a batch and carry the
// property that marks a resend.
func TestRoundTripThroughRealBroker(t *testing.T) {
	cluster := rocketmqtest.Shared(t)
	client, err := remoting.New(remoting.Options{Namesrv: []string{cluster.Namesrv()}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	addr := cluster.Broker(0).Addr
	if err := client.CreateTopic(ctx, addr, remoting.TopicConfig{Topic: "real", ReadQueues: 1, WriteQueues: 1}); err != nil {
		t.Fatal(err)
	}
	var e Encoder
	var batch []byte
	after := ResentAfter{Offset: math.MaxInt64, Since: math.MaxInt64}
	for _, m := range awkwardMessages() {
		out := mustEncode(t, &e, m, []byte(testKey))
		batch, err = message.AppendBatchEntry(batch, 0, out.Body, AppendResentAfter(out.Props, after))
		if err != nil {
			t.Fatal(err)
		}
	}
	send := &remoting.SendRequest{Topic: "real", Born: time.Now(), Body: batch, Batch: true}
	if _, err := remotingtest.SendSync(client.Send, addr, send); err != nil {
		t.Fatal(err)
	}
	got := pullAll(ctx, t, client, addr, len(awkwardMessages()))
	d := NewDecoder()
	for i, want := range awkwardMessages() {
		st, err := d.Decode(&got[i])
		if err != nil {
			t.Fatal(err)
		}
		checkRecord(t, &st.Record, want)
		if !st.FromNode || !st.Resent || st.After != after || string(st.Key) != testKey ||
			time.Since(time.UnixMilli(st.StoredAt)).Abs() > time.Hour {
			t.Errorf("%.50q: from node %t, resent %t %+v, key %q, stored at %d",
				want.Topic, st.FromNode, st.Resent, st.After, st.Key, st.StoredAt)
		}
	}
}

// pullAll reads the first n messages of the topic "real".
func pullAll(ctx context.Context, t *testing.T, client *remoting.Client, addr string, n int) []message.Message {
	t.Helper()
	var all []message.Message
	for len(all) < n {
		res, err := client.PullSync(ctx, addr, &remoting.PullRequest{
			Group: "codec", Topic: "real", Offset: int64(len(all)), MaxMsgs: 32, Suspend: time.Second,
		})
		if err != nil {
			t.Fatal(err)
		}
		for rest := res.Body; len(rest) > 0; {
			var m message.Message
			m, rest, err = message.Decode(rest)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, m)
		}
	}
	return all
}
