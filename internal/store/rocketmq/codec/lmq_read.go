package codec

import (
	"bytes"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// errRetry means that a Java proxy stored the message as a redelivery for one of its own clients.
// All other subscribers have already received the original.
var errRetry = errors.New("the message is a Java proxy's redelivery to one of its own clients")

// IsRedelivery reports whether Decode has rejected a message as a Java proxy's redelivery.
func IsRedelivery(err error) bool { return errors.Is(err, errRetry) }

// topicFromLMQs derives an MQTT topic from a message's list of LMQ names, or returns nil if it
// cannot. The last name without a wildcard is used, as in the Java proxy
// (LmqQueueStoreManager.toLmqMessage). The keep callback must return a writable copy of its
// argument.
//
// The name of an LMQ ends in a slash, and stands for both t1/r1 and t1/r1/. The result is then
// t1/r1 with store.AlsoWithSlash. The slash is kept only for private LMQs (/p2p/client/).
func topicFromLMQs(names []byte, keep func([]byte) []byte) ([]byte, store.Spelling) {
	var last []byte
	eachLMQ(names, func(name []byte) {
		if queue := bytes.TrimPrefix(name, []byte(LMQPrefix)); len(queue) > 0 && !bytes.ContainsAny(queue, "+#") {
			last = queue
		}
	})
	if last == nil {
		return nil, store.Exact
	}
	name := keep(last)
	for i, c := range name {
		if c == '%' {
			name[i] = '/'
		}
	}
	if end := len(name) - 1; end > 0 && name[end] == '/' && !bytes.HasPrefix(name, []byte("/p2p/")) {
		return name[:end], store.AlsoWithSlash
	}
	return name, store.Exact
}

// isRetry reports whether all LMQs of a message are retry LMQs. A Java proxy writes to a client's
// retry LMQ when the client has not acknowledged a message.
func isRetry(names []byte) bool {
	only := len(names) > 0
	eachLMQ(names, func(name []byte) { only = only && bytes.HasPrefix(name, []byte(retryQueuePrefix)) })
	return only
}

func eachLMQ(names []byte, f func(name []byte)) {
	for more := len(names) > 0; more; {
		var name []byte
		name, names, more = bytes.Cut(names, []byte{queueSeparator})
		f(name)
	}
}
