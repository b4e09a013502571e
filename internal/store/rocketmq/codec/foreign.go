package codec

import (
	"bytes"
	"encoding/base64"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
)

// maxForeign is the maximum number of user properties taken from a message that an application
// wrote. Any further properties are dropped.
const maxForeign = 256

// appendForeign appends the custom properties of a RocketMQ application's message to dst as MQTT 5
// user properties. Custom properties are those that Java's Message.putUserProperty accepts and that
// have no meaning to rocketmqtt or the Java proxy. They are appended in the order in which they are
// stored, which may differ from the order in which the producer set them.
//
// A value that is not UTF-8 or contains control characters is converted to base64, and the property
// name gets the suffix Base64, because clients may close the connection when they receive such a
// string [MQTT-1.5.4-1]. If the name itself is such a string, the property is dropped. The result
// aliases props where possible.
func (f *fields) appendForeign(dst []mqtt.UserProperty, props []byte) []mqtt.UserProperty {
	for name, value, rest, ok := message.Next(props); ok && len(dst) < maxForeign; name, value, rest, ok = message.Next(rest) {
		switch {
		case f.field(name) != nil || isSystemProperty(name) || !isPrintable(name):
		case isPrintable(value):
			dst = append(dst, mqtt.UserProperty{Key: name, Value: value})
		default:
			dst = append(dst, mqtt.UserProperty{
				Key:   slices.Concat(name, []byte(inBase64)),
				Value: base64.StdEncoding.AppendEncode(nil, value),
			})
		}
	}
	return dst
}

// isPrintable reports whether b is UTF-8 without control characters, which every MQTT client
// accepts as text.
func isPrintable(b []byte) bool { return utf8.Valid(b) && bytes.IndexFunc(b, unicode.IsControl) < 0 }

// isSystemProperty reports whether a property was set by RocketMQ or the Java proxy rather than by
// the producer. It is called only for properties that the fields type does not cover.
func isSystemProperty(name []byte) bool {
	switch string(name) {
	// See org.apache.rocketmq.mqtt.common.model.Constants.
	case propRetries, propClientID, "cleanSessionFlag", "namespace":
		return true
	}
	return isRocketMQProperty(name)
}

// isRocketMQProperty reports whether RocketMQ itself defines a property. The list consists of the
// names in org.apache.rocketmq.common.message.MessageConst from 4.9.7 to 5.5.0, plus SHARDING_KEY
// from RocketMQ's Go client.
func isRocketMQProperty(name []byte) bool {
	switch string(name) {
	case "1ST_POP_TIME", "ARRIVE_TIME", "BORN_TIMESTAMP", "BUYER_ID", "CHECK_IMMUNITY_TIME_IN_SECONDS", "CLUSTER", "CONSUME_START_TIME",
		"CORRECTION_FLAG", "CORRELATION_ID", "DELAY", "DLQ_ORIGIN_MESSAGE_ID", "DLQ_ORIGIN_TOPIC", "DUP_INFO", "EXTEND_UNIQ_INFO", "E_T",
		"INNER_BASE", "INNER_MULTI_DISPATCH", "INNER_MULTI_QUEUE_OFFSET", "INNER_NUM", "INSTANCE_ID", propKeys, "MAX_OFFSET",
		"MAX_RECONSUME_TIMES", "MIN_OFFSET", "MQ2_FLAG", "MSG_REGION", "MSG_TYPE", "ORIGIN_GROUP", "ORIGIN_MESSAGE_ID", "PGROUP", "POP_CK",
		"POP_CK_OFFSET", "PROPERTY_FORWARD_QUEUE_ID", "PUSH_REPLY_TIME", "REAL_QID", "REAL_TOPIC", "RECONSUME_TIME", "REDIRECT",
		"REPLY_TO_CLIENT", "RETRY_TOPIC", "SHARDING_KEY", propTags, "TIMER_DELAY_LEVEL", "TIMER_DELAY_MS", "TIMER_DELAY_SEC",
		"TIMER_DELIVER_MS", "TIMER_DEL_UNIQKEY", "TIMER_DEQUEUE_MS", "TIMER_ENQUEUE_MS", "TIMER_OUT_MS", "TIMER_ROLL_LABEL",
		"TIMER_ROLL_TIMES", "TRACE_CONTEXT", "TRACE_ON", "TRANSACTION_CHECK_TIMES", "TRANSFER_FLAG", "TRANS_OFFSET", "TRAN_MSG",
		"TRAN_PREPARED_QUEUE_OFFSET", "TTL", "WAIT", "_SYS_MSG_PRIORITY_", "__BORNHOST", "__CRC32#", "__LITE_TOPIC",
		"__RMQ.TRANSIENT.GROUP_SYS_FLAG", "__RMQ.TRANSIENT.TOPIC_SYS_FLAG", "__SHARDINGKEY", "__transactionId__":
		return true
	}
	return false
}
