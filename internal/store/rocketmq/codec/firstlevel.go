package codec

import (
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// maxTopic limits the name of a RocketMQ topic, bytes (TopicValidator.TOPIC_MAX_LENGTH).
const maxTopic = 127

// LegalTopic reports whether a first level may be the name of a RocketMQ topic. Brokers of 4.9 to 5.x accept these
// names (org.apache.rocketmq.common.topic.TopicValidator), and neither RocketMQ nor this project reserves them
// (topic.Reserved). Messages of all other first levels go to the default topic, so LegalTopic may refuse too much.
//
// RocketMQ also accepts '%' and '
// '. LegalTopic does not, because brokers treat names that begin with '%' in ways of their own: they are retry topics,
// dead letters and light queues.
func LegalTopic(first string) bool {
	if first == "" || len(first) > maxTopic {
		return false
	}
	for i := range len(first) {
		switch c := first[i]; {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '_', c == '-':
		default:
			return false
		}
	}
	return !topic.Reserved(first)
}

// FirstLevel returns the level of an MQTT topic that decides on its RocketMQ topic. That is the first level, or the
// second if the first is empty, as in the Java proxy (org.apache.rocketmq.mqtt.common.util.TopicUtils.decode). Example:
// "t1" for "t1/a" and for "/t1/a", "" for "//x" and "/". A filter whose first level is no wildcard may stand for the
// topic.
func FirstLevel(name string) string {
	name = strings.TrimPrefix(name, "/")
	if i := strings.IndexByte(name, '/'); i >= 0 {
		return name[:i]
	}
	return name
}

// FirstLevelOfFilter returns the first level that all topics have which filter matches. If filter begins with a
// wildcard, they may have any: then all is true and first is empty. Example: "+/x" also matches "/x", whose first level
// is "x".
func FirstLevelOfFilter(filter string) (first string, all bool) {
	first = FirstLevel(filter)
	if first == "+" || first == "#" {
		return "", true
	}
	return first, false
}
