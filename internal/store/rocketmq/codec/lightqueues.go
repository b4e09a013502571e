package codec

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Clients of the Java proxy read light queues (LMQ). A message names its light queues in INNER_MULTI_DISPATCH,
// separated by commas, and the broker adds an entry to each. The names are those of the Java proxy
// (org.apache.rocketmq.mqtt.ds.meta.WildcardManager.matchQueueSetByMsgTopic):
//
//	t1/a           %LMQ%t1%a%          the topic with a slash behind it (TopicUtils.normalizeTopic), slashes as '%'
//	               %LMQ%t1%+%          and one for each registered wildcard filter that matches, here t1/+
//	/t1/a          %LMQ%%t1%a%
//	t1             %LMQ%t1             a first level alone gets no slash behind it
//	t1/p2p/c/x     %LMQ%%p2p%c%        this one only: the message is for the client c
//
// Publishers choose parts of these names, and one bad name can stop a broker's dispatch for all topics. A comma does,
// and a name that is too long for a file. So a name that may do harm is left out (Stats.LMQLeftOut); no Java proxy
// could read that queue either.
const (
	PropDispatch        = "INNER_MULTI_DISPATCH"
	propDispatchOffsets = "INNER_MULTI_QUEUE_OFFSET" // the broker adds it: a number for each name

	LightQueuePrefix  = "%LMQ%"        // MixAll.LMQ_PREFIX
	retryQueuePrefix  = "%LMQ%%retry%" // TopicUtils.getRetryTopic
	queueSeparator    = ','            // MixAll.MULTI_DISPATCH_QUEUE_SPLITTER
	MaxLightQueueName = 255            // bytes; the broker has a directory of this name
	offsetRoom        = 20             // bytes that the broker may add to the message for each name
)

// Wildcard is a filter with a wildcard that is registered for Java proxies.
type Wildcard struct {
	Filter string // without slashes at its end
	Queue  string // its light queue
}

// ParseWildcard returns false if filter has no wildcard, or if its light queue's name may do harm. Java ignores slashes
// at the end of a filter.
func ParseWildcard(filter string) (Wildcard, bool) {
	w := Wildcard{Filter: strings.TrimRight(filter, "/")}
	if !topic.HasWildcard(w.Filter) || !topic.ValidFilter(w.Filter) || !utf8.ValidString(w.Filter) {
		return w, false
	}
	name, ok := AppendLightQueue(nil, w.Filter)
	w.Queue = string(name)
	return w, ok
}

// AppendLightQueue appends the name of the light queue of an MQTT topic or filter: t1/a gives %LMQ%t1%a%. If the name may
// do harm, it returns dst and false.
func AppendLightQueue(dst []byte, topicOrFilter string) ([]byte, bool) {
	from := len(dst)
	dst = append(dst, LightQueuePrefix...)
	for i := range len(topicOrFilter) {
		c := topicOrFilter[i]
		if c == '/' {
			c = '%'
		}
		dst = append(dst, c)
	}
	if strings.IndexByte(topicOrFilter, '/') >= 0 && topicOrFilter[len(topicOrFilter)-1] != '/' {
		dst = append(dst, '%')
	}
	if !IsHarmless(dst[from:]) {
		return dst[:from], false
	}
	return dst, true
}

// IsHarmless reports whether a broker can keep a light queue of this name.
func IsHarmless(name []byte) bool {
	if len(name) > MaxLightQueueName || !utf8.Valid(name) || bytes.IndexByte(name, queueSeparator) >= 0 {
		return false
	}
	return bytes.IndexFunc(name, unicode.IsControl) < 0
}

// appendDispatch appends the value of INNER_MULTI_DISPATCH: the light queues of a message that is published to the
// topic name. wildcards are those of the topic's first level, without duplicates. The names, and the bytes that the
// broker adds for them, take room bytes at most. may decides on queues whose names publishers choose. n counts the
// names that were appended, left those that were left out.
func appendDispatch(dst []byte, name string, wildcards []Wildcard, room int, may func(name string) bool) (out []byte, n, left int) {
	d := dispatch{value: dst, from: len(dst), room: room, may: may}
	if client, is := topic.P2P(name); is {
		if client != "" {
			d.add("/p2p/" + client)
		}
		return d.value, d.n, d.left
	}
	exact := d.exact(name)
	trimmed := strings.TrimRight(name, "/")
	for i := range wildcards {
		if w := &wildcards[i]; w.Queue != exact && topic.Match(w.Filter, trimmed) {
			d.put(w.Queue)
		}
	}
	return d.value, d.n, d.left
}

// dispatch builds a value of INNER_MULTI_DISPATCH.
type dispatch struct {
	value   []byte
	from    int // where the value begins
	room    int
	may     func(name string) bool
	n, left int
}

// exact adds the light queue of the topic itself, and returns its name. It leaves out topics that read like a client's
// private queue: p2p messages have topics of their own, and only its proxy writes to a retry queue. A '%' at the front
// of a topic would read like their slash.
func (d *dispatch) exact(name string) string {
	if strings.HasPrefix(name, "/p2p/") || strings.HasPrefix(name, "/retry/") || strings.HasPrefix(name, "%") {
		d.left++
		return ""
	}
	return d.add(name)
}

// add adds the light queue of a topic and returns its name; "": it was left out.
func (d *dispatch) add(name string) string {
	var buf [MaxLightQueueName + 1]byte
	if len(name) > MaxLightQueueName {
		d.left++
		return ""
	}
	b, ok := AppendLightQueue(buf[:0], name)
	queue := string(b)
	if !ok || !d.may(queue) {
		d.left++
		return ""
	}
	return d.put(queue)
}

// put adds a name if there is room for it, and returns it; "": there is none.
func (d *dispatch) put(name string) string {
	need := len(name) + 1 + offsetRoom
	if need > d.room {
		d.left++
		return ""
	}
	d.room -= need
	if len(d.value) > d.from {
		d.value = append(d.value, queueSeparator)
	}
	d.value = append(d.value, name...)
	d.n++
	return name
}

// AddLightQueues adds the names of its light queues to the message that e encoded last. left counts the names that were
// left out; see appendDispatch.
func (e *Encoder) AddLightQueues(out Encoded, name string, wildcards []Wildcard, may func(name string) bool) (_ Encoded, left int) {
	const around = len(PropDispatch) + 2 + len(propDispatchOffsets) + 2
	from := len(e.props)
	e.props = append(e.props, PropDispatch+"\x01"...)
	value, n, left := appendDispatch(e.props, name, wildcards, MaxProperties-from-around, may)
	e.props = value
	if n == 0 {
		e.props = e.props[:from]
		return out, left
	}
	e.props = append(e.props, '\x02')
	return Encoded{Props: e.props[:len(e.props):len(e.props)], Body: out.Body, LightQueues: true}, left
}

// LimitLightQueues removes those light queues from a message's properties that has returns false for. left counts them.
func LimitLightQueues(props []byte, has func(name string) (bool, error)) (out []byte, left int, err error) {
	value, _ := message.Property(props, PropDispatch)
	var kept []string
	for name := range strings.SplitSeq(string(value), string(queueSeparator)) {
		is, err := has(name)
		if err != nil {
			return nil, 0, err
		}
		if is {
			kept = append(kept, name)
		} else {
			left++
		}
	}
	instead := ""
	if len(kept) > 0 {
		instead = PropDispatch + "\x01" + strings.Join(kept, string(queueSeparator)) + "\x02"
	}
	old := PropDispatch + "\x01" + string(value) + "\x02"
	return bytes.Replace(props, []byte(old), []byte(instead), 1), left, nil
}
