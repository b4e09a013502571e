package codec

import (
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// maxTopic is the maximum length of a RocketMQ topic name in bytes
// (TopicValidator.TOPIC_MAX_LENGTH).
const maxTopic = 127

// LegalTopic reports whether a first-level topic can be used as the name of a RocketMQ topic. The
// name must be accepted by brokers from 4.9 to 5.x
// (org.apache.rocketmq.common.topic.TopicValidator), and must not be reserved by RocketMQ or
// rocketmqtt (topic.Reserved).
//
// RocketMQ also accepts the percent sign and the vertical bar. LegalTopic does not; see
// LegalPercentTopic and MayBeTopic.
func LegalTopic(first string) bool {
	return strings.IndexByte(first, '%') < 0 && LegalPercentTopic(first)
}

// LegalPercentTopic is like LegalTopic, but also accepts percent signs, as in inst1%shop, the topic
// shop of the namespace inst1. It never accepts a name that begins with one, because brokers treat
// such names as retry topics, dead-letter queues or LMQs. The part after the namespace must not be
// reserved either, because RocketMQ's clients strip the namespace (NamespaceUtil).
func LegalPercentTopic(first string) bool {
	return strings.IndexByte(first, '|') < 0 && MayBeTopic(first)
}

// MayBeTopic is like LegalPercentTopic, but also accepts vertical bars. It is therefore true for
// the name of every topic that an application can have.
func MayBeTopic(first string) bool {
	if first == "" || len(first) > maxTopic {
		return false
	}
	for i := range len(first) {
		switch c := first[i]; {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '_', c == '-', c == '%', c == '|':
		default:
			return false
		}
	}
	_, name, _ := strings.Cut(first, "%")
	return !topic.Reserved(first) && !topic.Reserved(name)
}

// FirstLevel returns the level of an MQTT topic that determines its RocketMQ topic. This is the
// first level, or the second if the first is empty, as in the Java proxy
// (org.apache.rocketmq.mqtt.common.util.TopicUtils.decode). For example, it returns "t1" for "t1/a"
// and "/t1/a", and "" for "//x" and "/". name may also be a filter whose first level is not a
// wildcard.
func FirstLevel(name string) string {
	name = strings.TrimPrefix(name, "/")
	if i := strings.IndexByte(name, '/'); i >= 0 {
		return name[:i]
	}
	return name
}

// FirstLevelOfFilter returns the first-level topic shared by all topics that filter matches. A
// filter that begins with a wildcard can match any first-level topic, in which case the results are
// "" and true. For example, "+/x" also matches "/x", whose first-level topic is "x".
func FirstLevelOfFilter(filter string) (first string, all bool) {
	first = FirstLevel(filter)
	if first == "+" || first == "#" {
		return "", true
	}
	return first, false
}
