package registry

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

func TestCreateStaticTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		n := openNode(t, p.Server.Addr(), nodeOptions{DefaultTopic: "MQTT_DEFAULT", StaticFirstTopics: []string{"allowed", "denied"}})
		p.Deny(testkit.CodeCreateTopic, "denied")
		n.CreateStaticTopics(t.Context())
		if n.cluster.KnownTopic("allowed") == nil || n.cluster.KnownTopic("denied") != nil {
			t.Fatal("want only the topic that RocketMQ allows")
		}
		if got := n.PublishedTopics(); len(got) > 0 {
			t.Errorf("%v count as published to", got)
		}
		// A refusal at startup does not divert messages once the operator has granted the
		// permission.
		p.On(func(*remotingtest.Request) bool { return false })
		if got := selectedTopic(t, n, "denied/x"); got != "denied" {
			t.Errorf("denied/x goes to topic %s", got)
		}
		if got := n.PublishedTopics(); !slices.Equal(got, []string{"denied"}) {
			t.Errorf("%v count as published to", got)
		}
		before := p.RequestCount[testkit.CodeCreateTopic].Load()
		n.CreateStaticTopics(t.Context())
		if p.RequestCount[testkit.CodeCreateTopic].Load() != before {
			t.Error("an existing topic was created again")
		}
	})
}

func TestPercentFirstTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.ServeStoredMessages()
		on := openNode(t, p.Server.Addr(), nodeOptions{DefaultTopic: "MQTT_DEFAULT", PercentFirstTopics: true})
		for topic, want := range map[string]string{
			"inst1%shop/a": "inst1%shop", "%RETRY%group/a": "MQTT_DEFAULT", "%DLQ%group": "MQTT_DEFAULT", "%LMQ%t/a": "MQTT_DEFAULT",
		} {
			if got := selectedTopic(t, on, topic); got != want {
				t.Errorf("%s goes to topic %s, want %s", topic, got, want)
			}
		}
		// A node without the setting uses what the other node has registered.
		expectOwnTopic(t, openNode(t, p.Server.Addr(), nodeOptions{DefaultTopic: "MQTT_DEFAULT"}), "inst1%shop")
	})
}
