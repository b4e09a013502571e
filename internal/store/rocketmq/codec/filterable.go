package codec

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
)

// An SQL92 filter can test only top-level properties, so each user property is also stored as one:
// region=eu becomes user_region=eu. No property of RocketMQ, the Java proxy or rocketmqtt has that
// prefix, so a client cannot set any of those. Nodes ignore the copies and read only userProperty.
const (
	filterablePrefix = "user_"

	maxFilterable      = 32   // number of copies per message
	maxFilterableName  = 128  // size of a user property's name, in bytes
	maxFilterableValue = 1024 // size of a user property's value, in bytes
	// Copies are added only while all properties together stay within this many bytes. They
	// therefore never make a message too large, and they leave room for its list of LMQs.
	filterableRoom = MaxProperties / 2
)

// putFilterable appends copies of the user properties. It skips a property that exceeds a limit or
// whose value RocketMQ cannot hold. Of several properties with the same name, it copies the first.
func (e *Encoder) putFilterable(users []mqtt.UserProperty) {
	from, copies := len(e.props), 0
	for _, u := range users {
		size := len(filterablePrefix) + len(u.Key) + len(u.Value) + 2
		if len(u.Value) > maxFilterableValue || len(e.props)+size > filterableRoom || !isPlain(u.Value) {
			continue
		}
		var ok bool
		e.scratch, ok = appendFilterableName(e.scratch[:0], u.Key)
		if !ok || hasProperty(e.props[from:], e.scratch) {
			continue
		}
		e.props = append(append(e.props, e.scratch...), 1)
		e.props = append(append(e.props, u.Value...), 2)
		copies++
		if copies == maxFilterable {
			return
		}
	}
}

// appendFilterableName appends the name of a user property's copy. An SQL92 identifier cannot be
// quoted, so punctuation and spaces become underscores: trace-id becomes user_trace_id. It returns
// false if the name is empty, too long, or not printable ASCII.
func appendFilterableName(dst, name []byte) ([]byte, bool) {
	if len(name) == 0 || len(name) > maxFilterableName {
		return dst, false
	}
	dst = append(dst, filterablePrefix...)
	for _, c := range name {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9':
			dst = append(dst, c)
		case ' ' <= c && c <= '~':
			dst = append(dst, '_')
		default:
			return dst, false
		}
	}
	return dst, true
}

func hasProperty(props, want []byte) bool {
	for name, _, rest, ok := message.Next(props); ok; name, _, rest, ok = message.Next(rest) {
		if string(name) == string(want) {
			return true
		}
	}
	return false
}
