package remoting

import (
	"bytes"
	"time"
)

// SendRequest is a message or a batch of messages to send (class SendMessageRequestHeaderV2).
// Strings must be valid UTF-8, because the broker decodes them.
type SendRequest struct {
	Group   string // producer group; defaults to DefaultGroup
	Topic   string
	QueueID int32
	SysFlag int32
	Born    time.Time
	Flag    int32
	// Properties holds the encoded properties, at most 32,000 bytes. Check the brokers' limits
	// before raising this maximum. Properties must be empty for a batch, because brokers before 5.4
	// apply it on top of each message's own properties.
	Properties string
	Body       []byte // for a batch, the encoded messages
	Batch      bool   // use SEND_BATCH_MESSAGE instead of SEND_MESSAGE_V2
	BrokerName string // not sent if empty; ignored by brokers before 5.0
	Keepalive  Keepalive
}

// DefaultGroup is the group for requests that do not specify one. It is not registered on any
// broker, which brokers tolerate.
const DefaultGroup = "rocketmqtt"

// SendStatus describes how durable an appended message is. With every status, the message is in the
// log and must not be resent.
type SendStatus int32

// The values are the broker's response codes.
const (
	SendOK            SendStatus = 0
	FlushDiskTimeout  SendStatus = 10
	SlaveNotAvailable SendStatus = 11
	FlushSlaveTimeout SendStatus = 12
)

// SendResult is the broker's response for a message that it has appended.
type SendResult struct {
	Status      SendStatus
	MsgID       string // broker address and commit log offset; for a batch, of its first message
	QueueID     int32
	QueueOffset int64 // for a batch, the offset of its first message
}

// Send sends r to a broker and calls done with the result. It never blocks. r and the data that it
// points to are copied before Send returns. done may run before Send returns. See the package
// documentation for the goroutines on which it can run.
//
// If the deadline passes while r is still queued, r is never written and done receives ErrNotSent.
// If it passes later, done receives ErrUnknown.
func (c *Client) Send(addr string, r *SendRequest, deadline time.Time, done func(SendResult, error)) {
	var cmd command
	r.fill(&cmd)
	c.submit(addr, LinkSend, &cmd, &pending{deadline: deadline, keepalive: r.Keepalive, send: done})
}

// noDefaultTopic is sent in the field where Java producers name the template for automatically
// created topics (TBW102). It is not a valid topic name, so brokers find no template and respond
// with CodeTopicNotExist. This ensures that only CreateTopic creates topics.
const noDefaultTopic = "$"

// fill writes the request into cmd, using the short field names of SendMessageRequestHeaderV2.
func (r *SendRequest) fill(cmd *command) {
	cmd.code = codeSendMessageV2
	if r.Batch {
		cmd.code = codeSendBatch
	}
	cmd.str("a", group(r.Group))
	cmd.str("b", r.Topic)
	cmd.str("c", noDefaultTopic)
	cmd.num("d", 1) // number of queues for an automatically created topic
	cmd.num("e", int64(r.QueueID))
	cmd.num("f", int64(r.SysFlag))
	cmd.num("g", r.Born.UnixMilli())
	cmd.num("h", int64(r.Flag))
	cmd.str("i", r.Properties)
	cmd.num("j", 0)         // reconsume times
	cmd.boolean("k", false) // unit mode
	cmd.boolean("m", r.Batch)
	if r.BrokerName != "" {
		cmd.str("n", r.BrokerName)
	}
	cmd.body = r.Body
}

func group(name string) string {
	if name == "" {
		return DefaultGroup
	}
	return name
}

// sendResult decodes a send response (class SendMessageResponseHeader).
func sendResult(addr string, h *header) (SendResult, error) {
	switch SendStatus(h.code) {
	case SendOK, FlushDiskTimeout, SlaveNotAvailable, FlushSlaveTimeout:
	default:
		return SendResult{}, &ResponseError{Code: h.code, Remark: h.remark, Addr: addr}
	}
	queue, err := h.ext.int("queueId")
	if err != nil {
		return SendResult{}, unknown(addr, err)
	}
	offset, err := h.ext.int("queueOffset")
	if err != nil {
		return SendResult{}, unknown(addr, err)
	}
	return SendResult{
		Status: SendStatus(h.code), MsgID: firstID(h.ext.get("msgId")), QueueID: int32(queue), QueueOffset: offset,
	}, nil
}

// firstID returns the first of a comma-separated list of message IDs. A batch has many IDs, and no
// caller needs the others.
func firstID(ids []byte) string {
	first, _, _ := bytes.Cut(ids, []byte{','})
	return string(first)
}
