package codec

import (
	"bytes"
	"errors"
	"iter"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// errRetry means that a Java proxy stored the message as a redelivery for one of its own clients.
// All other subscribers have already received the original.
var errRetry = errors.New("the message is a Java proxy's redelivery to one of its own clients")

// IsRedelivery reports whether Decode has rejected a message as a Java proxy's redelivery.
func IsRedelivery(err error) bool { return errors.Is(err, errRetry) }

// p2pQueuePrefix begins the name of a client's private LMQ (TopicUtils.getP2pTopic).
const p2pQueuePrefix = "%p2p%"

// exactLMQs returns the LMQs of a list that have no wildcard, without LMQPrefix. The others are
// ignored, because a wildcard filter gets a message by matching one of its topics.
func exactLMQs(names []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for name := range bytes.SplitSeq(names, []byte{queueSeparator}) {
			queue := bytes.TrimPrefix(name, []byte(LMQPrefix))
			if len(queue) > 0 && !bytes.ContainsAny(queue, "+#") && !yield(queue) {
				return
			}
		}
	}
}

// appendTopicOfLMQ appends the topic of an element of exactLMQs, in a message of the RocketMQ topic
// first. A percent sign stands for a slash, unless it is part of first or of a client ID.
func appendTopicOfLMQ(dst, queue, first []byte) (_ []byte, kind store.AddressKind) {
	if client, ok := bytes.CutPrefix(queue, []byte(p2pQueuePrefix)); ok {
		return append(append(append(dst, "/p2p/"...), bytes.TrimSuffix(client, []byte("%"))...), '/'), store.Private
	}

	from := len(dst)
	dst = append(dst, queue...)
	name := dst[from:]
	for i, c := range name {
		if c == '%' {
			name[i] = '/'
		}
	}
	level := bytes.TrimPrefix(queue, []byte("%"))
	if rest, ok := bytes.CutPrefix(level, first); ok && (len(rest) == 0 || rest[0] == '%') {
		copy(name[len(queue)-len(level):], first)
	}
	if len(name) > 1 && name[len(name)-1] == '/' {
		return dst, store.Slashed
	}
	return dst, store.Plain
}

// topicFromLMQs returns the topic of the last LMQ without a wildcard, as the Java proxy does
// (LmqQueueStoreManager.toLmqMessage), or nil if there is none. The name of an LMQ ends in a slash,
// and stands for both t1/r1 and t1/r1/. The result is then t1/r1.
func (d *Decoder) topicFromLMQs(f *fields, first []byte) []byte {
	var last []byte
	for queue := range exactLMQs(f.dispatch) {
		last = queue
	}
	if last == nil {
		return nil
	}
	name, kind := appendTopicOfLMQ(d.joined[:0], last, first)
	d.joined = name
	if !validTopic(name) {
		return nil
	}
	f.lastLMQ = last
	if kind == store.Slashed {
		return name[:len(name)-1]
	}
	return name
}

// readAddresses returns the topics of a message whose first topic is name, or nil if it has no
// other. The Java proxy delivers a message to the readers of each LMQ that it lists.
//
// It shows them all the same topic (PushAction.write), but MQTT requires a topic that matches the
// subscription [MQTT-3.3.2-3]. Only p2p recipients, which have none, therefore see the topic that
// the message names.
func (d *Decoder) readAddresses(f *fields, name string, first []byte) *store.Addresses {
	if f.dispatch == nil || f.node != nil || f.isPublishOfProxy() {
		return nil
	}

	as, firstKind := new(store.Addresses), store.Plain
	if f.lastLMQ != nil {
		d.joined, firstKind = appendTopicOfLMQ(d.joined[:0], f.lastLMQ, first)
	} else {
		d.joined, as.ShownAs = append(d.joined[:0], name...), new(name)
	}
	as.Add(d.joined, firstKind)

	for queue := range exactLMQs(f.dispatch) {
		if bytes.Equal(queue, f.lastLMQ) || bytes.HasPrefix(queue, []byte(retryQueuePrefix[len(LMQPrefix):])) {
			continue
		}
		other, kind := appendTopicOfLMQ(d.joined[:0], queue, first)
		d.joined = other
		if validTopic(other) && !topic.TooDeep(strings.TrimSuffix(string(other), "/")) {
			as.Add(other, kind)
		}
	}
	if as.Len() == 1 && firstKind != store.Slashed {
		return nil
	}
	return as
}

// isPublishOfProxy reports whether the message lists only the LMQs that a Java proxy lists for
// originMqttTopic (WildcardManager.matchQueueSetByMsgTopic). The proxy does not escape commas, so a
// topic with one looks like a list of LMQs that its publisher has chosen.
func (f *fields) isPublishOfProxy() bool {
	if f.topic == nil {
		return false
	}
	if bytes.IndexByte(f.topic, queueSeparator) >= 0 {
		return true
	}
	for queue := range exactLMQs(f.dispatch) {
		if !isLMQOf(queue, string(f.topic)) {
			return false
		}
	}
	return true
}

// isLMQOf reports whether an element of exactLMQs is the LMQ of a topic, or of its p2p recipient.
func isLMQOf(queue []byte, name string) bool {
	queue = bytes.TrimSuffix(queue, []byte("%"))
	if client, ok := bytes.CutPrefix(queue, []byte(p2pQueuePrefix)); ok {
		return string(client) == topic.Addressee(name)
	}
	name = strings.TrimSuffix(name, "/")
	if len(queue) != len(name) {
		return false
	}
	for i, c := range queue {
		if c != name[i] && (c != '%' || name[i] != '/') {
			return false
		}
	}
	return true
}

// isRetry reports whether all LMQs of a message are retry LMQs. A Java proxy writes to a client's
// retry LMQ when the client has not acknowledged a message.
func isRetry(names []byte) bool {
	for name := range bytes.SplitSeq(names, []byte{queueSeparator}) {
		if !bytes.HasPrefix(name, []byte(retryQueuePrefix)) {
			return false
		}
	}
	return true
}
