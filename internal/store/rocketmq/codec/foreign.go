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

// maxForeign limits the user properties of a message that an application wrote; further ones are left out.
const maxForeign = 256

// appendForeign appends the properties of a RocketMQ application to dst, as MQTT 5 user properties. These are the ones
// that Java's Message.putUserProperty takes and that have no meaning for this project or the Java proxy. They keep the
// order of the message; RocketMQ's clients do not keep the order of their producer's calls.
//
// A value that is no UTF-8, or has control characters, is given in base64, with Base64 behind its name: clients may
// close the connection on such a string [MQTT-1.5.4-1]. A property with such a name is left out. The result aliases
// props where it can.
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

// isPrintable reports whether any MQTT client takes b as text: UTF-8 without control characters.
func isPrintable(b []byte) bool { return utf8.Valid(b) && bytes.IndexFunc(b, unicode.IsControl) < 0 }

// isSystemProperty reports whether RocketMQ or the Java proxy wrote a property, not the producer. It is asked only for
// properties that fields lacks.
func isSystemProperty(name []byte) bool {
	switch string(name) {
	case propRetries, "clientId", "cleanSessionFlag", "namespace": // org.apache.rocketmq.mqtt.common.model.Constants
		return true
	}
	return isRocketMQProperty(name)
}

// isRocketMQProperty reports whether a property is RocketMQ's own. The names are those of
// org.apache.rocketmq.common.message.MessageConst in 4.9.7 to 5.5.0, and SHARDING_KEY of its Go client.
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
