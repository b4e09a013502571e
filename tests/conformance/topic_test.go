package conformance

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

func topicTests() []test {
	return []test{
		{"4.7.1-2", "4.7.1-1", multiLevelWildcard},
		{"4.7.1-3", "4.7.1-2", singleLevelWildcard},
		{"4.7.2-1", "4.7.2-1", wildcardsAndDollar},
		{"4.7.3-1", "4.7.3-1", emptyTopic},
		{"4.7.3-4", "4.7.3-4", nothingNormalized},
	}
}

// checkFilters checks that the bad filters are refused and the good ones are granted. A refusal
// must not close the connection.
func (r *run) checkFilters(bad, good []string) {
	r.Helper()
	c := r.connect("")
	for i, names := range [][]string{bad, good} {
		for _, name := range names {
			codes := c.SubscribePacket(&mqtt.Subscribe{PacketID: c.NextID(), Filters: []mqtt.SubscribeFilter{filter(name, 1)}})
			if refused := codes[0] >= mqtt.UnspecifiedError; refused != (i == 0) {
				r.Errorf("filter %q was answered with %v", name, codes)
			}
		}
	}
}

func multiLevelWildcard(r *run) {
	r.checkFilters(
		[]string{r.topic + "#", "#" + r.topic, r.topic + "/#/a", "#/", "##", r.topic + "/a#", r.topic + "/#a", r.topic + "/+#"},
		[]string{r.topic + "/#", r.topic + "/+/#", r.topic + "//#"},
	)
}

func singleLevelWildcard(r *run) {
	r.checkFilters(
		[]string{r.topic + "+", "+" + r.topic, r.topic + "/a+/b", r.topic + "/++", r.topic + "/+a", r.topic + "/a+"},
		[]string{"+/" + r.topic, r.topic + "/+", r.topic + "/+/a", r.topic + "/+/+", "+/" + r.topic + "/+"},
	)
}

func wildcardsAndDollar(r *run) {
	sub, exact := r.connect("sub"), r.connect("exact")
	sub.Subscribe("+/"+r.topic, 1)
	sub.Subscribe("+/"+r.topic+"/#", 1)
	exact.Subscribe("$x/"+r.topic, 1)
	pub := r.connect("pub")
	pub.Publish("$x/"+r.topic, "m", 1)
	exact.ReceiveMessage("$x/"+r.topic, "m", 1)
	pub.Publish("any/"+r.topic, "end", 1)
	sub.ReceiveMessage("any/"+r.topic, "end", 1)
}

func emptyTopic(r *run) {
	r.expectEachDisconnects(mqtt.ProtocolError,
		packet(0x30, str(""), r.props(), []byte("m")),
		packet(0x32, str(""), []byte{0, 1}, r.props(), []byte("m")),
		packet(0x82, []byte{0, 1}, r.props(), str(""), []byte{0}),
		packet(0xA2, []byte{0, 1}, r.props(), str("")),
	)
	c := r.connect("")
	c.Subscribe(r.topic+"/+", 1)
	c.Publish(r.topic+"/", "a level may be empty", 0)
	c.ExpectMessage(r.topic+"/", "a level may be empty", 0)
}

// Topic names that look alike are still distinct. The cases cover composed and decomposed
// characters, letter case, spaces, separators, and unusual code points. Each subscriber uses its
// own topics, because a QoS 0 message may still be in transit when the next one subscribes.
func nothingNormalized(r *run) {
	names := []string{
		"/\u00e9", "/e\u0301", "/E\u0301", "/\u00c9", "/a", "/A", "/ a", "/a ", "/a/", "//a", "/a//", "/\ufb01",
		"/fi", "/\u212b", "/\u00c5",
		"/\U000e0001", "/\ufffd", "/\u200b", "/.", "/..", "/%61",
	}
	pub := r.connect("pub")
	for i, name := range names {
		sub, topic := r.connect("sub"), fmt.Sprint(r.topic, "/", i)
		sub.Subscribe(topic+name, 1)
		sub.Subscribe(topic+"/end", 1)
		for _, other := range names {
			pub.Publish(topic+other, "m", 0)
		}
		sub.ExpectMessage(topic+name, "m", 0)
		pub.Publish(topic+"/end", "end", 0)
		sub.ExpectMessage(topic+"/end", "end", 0)
	}
}
