package codec

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// withUsers returns a message whose user properties are the given names and values.
func withUsers(pairs ...string) *store.Message {
	var p mqtt.Properties
	for pair := range slices.Chunk(pairs, 2) {
		p.User = append(p.User, mqtt.UserProperty{Key: []byte(pair[0]), Value: []byte(pair[1])})
	}
	return &store.Message{Topic: "t/a", Payload: []byte("x"), QoS: 1, Forward: p.Append(nil)}
}

// copiesOf returns the copies of m's user properties as name=value. It also checks that subscribers
// receive m unchanged, and that m sets no other property.
func copiesOf(t *testing.T, m *store.Message) (copies []string) {
	t.Helper()
	var e Encoder
	roundTrip(t, &e, NewDecoder(), m)
	checkKnownProperties(t, e.props)
	for name, value, rest, ok := message.Next(e.props); ok; name, value, rest, ok = message.Next(rest) {
		if strings.HasPrefix(string(name), filterablePrefix) {
			copies = append(copies, string(name)+"="+string(value))
		}
	}
	return copies
}

func TestUserPropertiesAreCopiedForFilters(t *testing.T) {
	got := copiesOf(t, withUsers(
		"region", "eu", "trace-id", "7", "region", "us", "trace.id", "8", "DELAY", "3", "mqttTopic", "other", "city", "Zürich",
		"", "no name", "empty", "", "größe", "1", "a\x01b", "1", "value", "a\x02DELAY\x013",
		strings.Repeat("n", maxFilterableName+1), "1", "long", strings.Repeat("v", maxFilterableValue+1), "last", "1"))
	want := []string{"user_region=eu", "user_trace_id=7", "user_DELAY=3", "user_mqttTopic=other", "user_city=Zürich", "user_last=1"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCopiesNeverMakeAMessageTooLarge(t *testing.T) {
	for _, c := range []struct{ count, size, want int }{{100, 1, maxFilterable}, {10, 1000, 5}, {30, 1000, 0}} {
		var pairs []string
		for i := range c.count {
			pairs = append(pairs, "k"+strconv.Itoa(i), strings.Repeat("v", c.size))
		}
		if got := len(copiesOf(t, withUsers(pairs...))); got != c.want {
			t.Errorf("%d values of %d bytes: %d copies, want %d", c.count, c.size, got, c.want)
		}
	}
}

func TestCopyIsNotMistakenForTheListOfLMQs(t *testing.T) {
	var e Encoder
	m := withUsers(PropDispatch, "%LMQ%t%a%")
	out, err := e.Encode(m, testNode, []byte(testKey))
	if err != nil {
		t.Fatal(err)
	}
	want := string(out.Props)
	out, _ = e.AddLMQs(out, m.Topic, nil, allowAll)
	got, omitted, err := FilterLMQs(out.Props, func(string) (bool, error) { return false, nil })
	if string(got) != want || omitted != 1 || err != nil {
		t.Errorf("got %q, %d, %v; want %q", got, omitted, err, want)
	}
}
