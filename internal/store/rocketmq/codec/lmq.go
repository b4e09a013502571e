package codec

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Clients of the Java proxy read from LMQs (RocketMQ's light message queues). A message lists its
// LMQs, separated by commas, in the INNER_MULTI_DISPATCH property, and the broker adds an entry to
// each of them. The names follow the Java proxy
// (org.apache.rocketmq.mqtt.ds.meta.WildcardManager.matchQueueSetByMsgTopic):
//
//	t1/a        %LMQ%t1%a%     a slash is appended (TopicUtils.normalizeTopic), and every
//	                           slash becomes '%'
//	            %LMQ%t1%+%     plus one LMQ per matching registered wildcard filter, here t1/+
//	/t1/a       %LMQ%%t1%a%
//	t1          %LMQ%t1        a topic with only one level gets no trailing slash
//	t1/p2p/c/x  %LMQ%%p2p%c%   only this LMQ, because the message is addressed to client c
//
// Publishers control parts of these names, and a single bad name, such as one that contains a comma
// or is too long for a file name, can stop a broker's dispatcher for all topics. Unsafe names are
// therefore omitted and counted in Stats.LMQLeftOut. A Java proxy could not read such an LMQ
// anyway.
const (
	PropDispatch = "INNER_MULTI_DISPATCH"
	// Added by the broker; holds one offset per LMQ name.
	propDispatchOffsets = "INNER_MULTI_QUEUE_OFFSET"

	LMQPrefix        = "%LMQ%"        // MixAll.LMQ_PREFIX
	retryQueuePrefix = "%LMQ%%retry%" // TopicUtils.getRetryTopic
	queueSeparator   = ','            // MixAll.MULTI_DISPATCH_QUEUE_SPLITTER
	MaxLMQName       = 255            // in bytes; the broker creates a directory with this name
	// Bytes that the broker may add to the message for each LMQ name.
	offsetOverhead = 20
)

// Wildcard is a wildcard filter that is registered for Java proxies.
type Wildcard struct {
	Filter string // the filter without trailing slashes
	Queue  string // name of the filter's LMQ
}

// ParseWildcard parses a registered filter. It returns false if the filter has no wildcard or if
// its LMQ name would be unsafe. Like the Java proxy, it ignores trailing slashes.
func ParseWildcard(filter string) (Wildcard, bool) {
	w := Wildcard{Filter: strings.TrimRight(filter, "/")}
	if !topic.HasWildcard(w.Filter) || !topic.ValidFilter(w.Filter) || !utf8.ValidString(w.Filter) {
		return w, false
	}
	name, ok := AppendLMQName(nil, w.Filter)
	w.Queue = string(name)
	return w, ok
}

// AppendLMQName appends the LMQ name of an MQTT topic or filter to dst; for example, t1/a becomes
// %LMQ%t1%a%. If the name would be unsafe, it returns dst unchanged and false.
func AppendLMQName(dst []byte, topicOrFilter string) ([]byte, bool) {
	from := len(dst)
	dst = append(dst, LMQPrefix...)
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
	if !IsSafeLMQName(dst[from:]) {
		return dst[:from], false
	}
	return dst, true
}

// IsSafeLMQName reports whether a broker can safely create an LMQ with this name.
func IsSafeLMQName(name []byte) bool {
	if len(name) > MaxLMQName || !utf8.Valid(name) || bytes.IndexByte(name, queueSeparator) >= 0 {
		return false
	}
	return bytes.IndexFunc(name, unicode.IsControl) < 0
}

// appendDispatch appends the value of INNER_MULTI_DISPATCH, the list of LMQs, for a message
// published to the given topic. wildcards holds the distinct filters that are registered for the
// topic's first level. room is the maximum number of bytes for the names, including the bytes that
// the broker adds for each. The allow callback decides whether an LMQ whose name the publisher
// controls may be used.
//
// It returns the extended buffer, the number of names appended, and the number of names omitted.
func appendDispatch(dst []byte, name string, wildcards []Wildcard, room int, allow func(name string) bool) (out []byte, n, omitted int) {
	d := dispatch{value: dst, from: len(dst), room: room, allow: allow}
	if client, is := topic.P2P(name); is {
		if client != "" {
			d.add("/p2p/" + client)
		}
		return d.value, d.n, d.omitted
	}
	exact := d.exact(name)
	trimmed := strings.TrimRight(name, "/")
	for i := range wildcards {
		if w := &wildcards[i]; w.Queue != exact && topic.Match(w.Filter, trimmed) {
			d.put(w.Queue)
		}
	}
	return d.value, d.n, d.omitted
}

// dispatch builds the value of INNER_MULTI_DISPATCH.
type dispatch struct {
	value      []byte
	from       int // index in value at which the list begins
	room       int
	allow      func(name string) bool
	n, omitted int
}

// exact adds the LMQ of the topic itself and returns the LMQ's name. It omits topics that begin
// with /p2p/ or /retry/, because their LMQs would look like a client's private LMQs. Real p2p
// messages have their own topic format, and only a client's Java proxy may write to the client's
// retry LMQ. It also omits topics that begin with '%', because in an LMQ name that character is
// indistinguishable from a leading slash.
func (d *dispatch) exact(name string) string {
	if strings.HasPrefix(name, "/p2p/") || strings.HasPrefix(name, "/retry/") || strings.HasPrefix(name, "%") {
		d.omitted++
		return ""
	}
	return d.add(name)
}

// add adds the LMQ of a topic and returns its name, or "" if it was omitted.
func (d *dispatch) add(name string) string {
	var buf [MaxLMQName + 1]byte
	if len(name) > MaxLMQName {
		d.omitted++
		return ""
	}
	b, ok := AppendLMQName(buf[:0], name)
	queue := string(b)
	if !ok || !d.allow(queue) {
		d.omitted++
		return ""
	}
	return d.put(queue)
}

// put adds an LMQ name and returns it, or returns "" if it does not fit.
func (d *dispatch) put(name string) string {
	need := len(name) + 1 + offsetOverhead
	if need > d.room {
		d.omitted++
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

// AddLMQs adds the list of LMQs to out, which must be the message that e encoded last. omitted is
// the number of LMQs that could not be listed; see appendDispatch.
func (e *Encoder) AddLMQs(out Encoded, name string, wildcards []Wildcard, allow func(name string) bool) (_ Encoded, omitted int) {
	const overhead = len(PropDispatch) + 2 + len(propDispatchOffsets) + 2
	from := len(e.props)
	e.props = append(e.props, PropDispatch+"\x01"...)
	value, n, omitted := appendDispatch(e.props, name, wildcards, MaxProperties-from-overhead, allow)
	e.props = value
	if n == 0 {
		e.props = e.props[:from]
		return out, omitted
	}
	e.props = append(e.props, '\x02')
	return Encoded{Props: e.props[:len(e.props):len(e.props)], Body: out.Body, HasLMQs: true}, omitted
}

// FilterLMQs returns a message's properties with only the LMQs that the callback accepts. It also
// returns the number of LMQs removed.
func FilterLMQs(props []byte, has func(name string) (bool, error)) (out []byte, omitted int, err error) {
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
			omitted++
		}
	}
	// The match includes the end of the previous property, because the name of a user property's
	// copy can end in PropDispatch.
	replacement := "\x02"
	if len(kept) > 0 {
		replacement += PropDispatch + "\x01" + strings.Join(kept, string(queueSeparator)) + "\x02"
	}
	old := "\x02" + PropDispatch + "\x01" + string(value) + "\x02"
	return bytes.Replace(props, []byte(old), []byte(replacement), 1), omitted, nil
}
