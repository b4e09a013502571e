package remoting

import (
	"context"
	"fmt"
	"time"
)

// MaxOffset returns the offset after the last message of a queue. It returns 0 if the broker has no
// such queue or topic.
func (c *Client) MaxOffset(ctx context.Context, addr, topic string, queueID int32) (int64, error) {
	n, err := c.queueOffset(ctx, addr, codeMaxOffset, topic, queueID)
	return n, wrapQueue("max offset", topic, queueID, err)
}

// MinOffset returns the offset of the oldest message that a queue still has.
func (c *Client) MinOffset(ctx context.Context, addr, topic string, queueID int32) (int64, error) {
	n, err := c.queueOffset(ctx, addr, codeMinOffset, topic, queueID)
	return n, wrapQueue("min offset", topic, queueID, err)
}

// queueOffset requests the max or min offset of a queue (classes GetMaxOffsetRequestHeader and
// GetMinOffsetRequestHeader).
func (c *Client) queueOffset(ctx context.Context, addr string, code int32, topic string, queueID int32) (int64, error) {
	cmd := queueCommand(code, topic, queueID)
	return c.invokeInt(ctx, addr, &cmd, "offset")
}

// queueCommand returns a request that refers to one queue.
func queueCommand(code int32, topic string, queueID int32) command {
	cmd := command{code: code}
	cmd.str("topic", topic)
	cmd.num("queueId", int64(queueID))
	return cmd
}

// SearchOffset returns the offset of the first message in a queue that was stored at or after t,
// with millisecond precision. If all messages are older, 5.4 brokers return the offset after the
// last message, and 4.9 brokers return the offset of the last message.
func (c *Client) SearchOffset(ctx context.Context, addr, topic string, queueID int32, t time.Time) (int64, error) {
	cmd := queueCommand(codeSearchOffset, topic, queueID)
	cmd.num("timestamp", t.UnixMilli())
	n, err := c.invokeInt(ctx, addr, &cmd, "offset")
	return n, wrapQueue("offset by time", topic, queueID, err)
}

// ConsumerOffset returns the offset that UpdateConsumerOffset has stored, or ErrNoOffset if there
// is none. 4.9 brokers may return 0 instead, because they ignore setZeroIfNotFound.
func (c *Client) ConsumerOffset(ctx context.Context, addr, group, topic string, queueID int32) (int64, error) {
	cmd := command{code: codeQueryOffset}
	cmd.str("consumerGroup", group)
	cmd.str("topic", topic)
	cmd.num("queueId", int64(queueID))
	cmd.boolean("setZeroIfNotFound", false)
	n, err := c.invokeInt(ctx, addr, &cmd, "offset")
	return n, wrapQueue("offset of group "+group, topic, queueID, asNotFound(err, ErrNoOffset))
}

// UpdateConsumerOffset stores a group's offset for a queue. Brokers keep it in memory and persist
// it every few seconds. 5.x brokers reject a group that they do not know with CodeGroupNotExist.
// See Heartbeat for how to create the group.
func (c *Client) UpdateConsumerOffset(ctx context.Context, addr, group, topic string, queueID int32, offset int64) error {
	cmd := command{code: codeUpdateOffset}
	cmd.str("consumerGroup", group)
	cmd.str("topic", topic)
	cmd.num("queueId", int64(queueID))
	cmd.num("commitOffset", offset)
	_, err := c.invoke(ctx, addr, &cmd)
	return wrapQueue("update offset of group "+group, topic, queueID, err)
}

func wrapQueue(what, topic string, queueID int32, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s of queue %d of topic %q: %w", what, queueID, topic, err)
}
