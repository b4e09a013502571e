package retire_test

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

type broker = testkit.ElasticBroker

func hasTag(r *remotingtest.Request, tag string) bool {
	return r.Code == testkit.CodeSend && strings.Contains(r.Fields["i"], tag)
}

// keyOf returns the key of the first message with an MQTT topic.
func keyOf(b *broker, name string) string {
	all := b.Appended()
	return all[slices.IndexFunc(all, func(m testkit.Sent) bool { return m.Topic == name })].Key
}

// loseSeals restarts the broker without its seals and the messages after them.
func loseSeals(b *broker) {
	b.Server.Stop()
	b.Mu.Lock()
	for key, log := range b.Log {
		if i := slices.IndexFunc(log, func(m testkit.Sent) bool { return m.Property("TAGS") == "MQTT_SYS_SEAL" }); i >= 0 {
			b.Log[key] = log[:i:i]
		}
	}
	b.Mu.Unlock()
	b.Server.Restart()
}

// isStep reports whether a request is one of the writes that make up a move.
func isStep(r *remotingtest.Request) bool {
	const kindSnapshot, flagRewritten = 10, 4
	_, n := binary.Uvarint(r.Body) // The second byte of the first record has its kind or its flags.
	switch name := r.Fields["b"]; {
	case r.Code == testkit.CodeCreateTopic, name == "MQTT_SYS_TOPIC", hasTag(r, "MQTT_SYS_SEAL"):
		return true
	case strings.HasPrefix(name, "MQTT_SYS_SESSION_MOVED"):
		return r.Body[n+1] == kindSnapshot
	default:
		return strings.HasPrefix(name, "MQTT_SYS_RETAINED_MOVED") && r.Body[n+1]&flagRewritten != 0
	}
}
