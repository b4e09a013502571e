package rocketmq

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
)

const (
	idProperty = "UNIQ_KEY"
	idBytes    = 32 // length of a message ID on a host with an IPv4 address
)

// brokerProperties are the properties that the broker adds to a message.
var brokerProperties = []string{"CLUSTER", "MSG_REGION", "TRACE_ON"}

// Message is a message to send and its destination queue. The unique ID is inserted at send time.
type Message struct {
	queue  int32
	body   []byte
	before []byte // encoded properties before the ID
	after  []byte // encoded properties after the ID
}

// Small returns one message per queue. Like the messages of a plain producer, they have no property
// other than the ID.
func Small(payload int) []Message {
	all := make([]Message, Queues)
	for i := range all {
		all[i] = Message{
			queue: int32(i), body: bytes.Repeat([]byte{'x'}, payload),
			before: []byte(idProperty + "\x01"), after: []byte{'\x02'},
		}
	}
	return all
}

// Published returns the messages that nodes have stored in the Flooded topic, ordered by stream.
// The topic must contain exactly one message per stream. Published waits up to 30 s for all of them
// to become readable.
func (c *Cluster) Published(streams int) ([]Message, error) {
	client, err := c.client()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	for {
		all, err := c.published(ctx, client, streams)
		if err != nil {
			return nil, err
		}
		missing := slices.IndexFunc(all, func(m Message) bool { return m.body == nil })
		if missing < 0 {
			return all, nil
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("timed out after %s: %s has no message of stream %d", setupTimeout, Flooded, missing)
		case <-time.After(settleStep):
		}
	}
}

// published returns the messages that are readable now, indexed by stream.
func (c *Cluster) published(ctx context.Context, client *remoting.Client, streams int) ([]Message, error) {
	all := make([]Message, streams)
	for queue := range int32(Queues) {
		stored, err := c.stored(ctx, client, queue)
		if err != nil {
			return nil, err
		}
		for i := range stored {
			p, ok := minimqtt.ReadPayload(stored[i].Body)
			if !ok || int(p.Stream) >= streams || all[p.Stream].body != nil {
				return nil, fmt.Errorf("message %d in queue %d of %s is invalid or duplicates a stream", i, queue, Flooded)
			}
			all[p.Stream] = asSent(&stored[i])
		}
	}
	return all, nil
}

// stored returns all messages in one queue of the Flooded topic.
func (c *Cluster) stored(ctx context.Context, client *remoting.Client, queue int32) (all []message.Message, err error) {
	for from := int64(0); ; {
		req := remoting.PullRequest{Topic: Flooded, QueueID: queue, Offset: from, MaxMsgs: pullBatchSize}
		res, err := client.PullSync(ctx, c.addr, &req)
		if err != nil || res.Status != remoting.Found {
			return all, err
		}
		for rest := res.Body; len(rest) > 0; {
			var m message.Message
			m, rest, err = message.Decode(rest)
			if err != nil {
				return nil, err
			}
			all = append(all, m)
		}
		from = res.NextOffset
	}
}

// asSent converts a stored message back to the form in which it was sent.
func asSent(m *message.Message) Message {
	out := Message{queue: m.QueueID, body: m.Body}
	part := &out.before
	for name, value, rest, ok := message.Next(m.Properties); ok; name, value, rest, ok = message.Next(rest) {
		if slices.Contains(brokerProperties, string(name)) {
			continue
		}
		*part = append(append(*part, name...), '\x01')
		if string(name) == idProperty {
			part, value = &out.after, nil
		}
		*part = append(append(*part, value...), '\x02')
	}
	return out
}

// appendProperties appends the encoded properties, with id as the message ID.
func (m *Message) appendProperties(dst, id []byte) []byte {
	dst = append(dst, m.before...)
	dst = append(dst, id...)
	return append(dst, m.after...)
}

// PropertyBytes returns the mean size of the messages' properties in bytes.
func PropertyBytes(all []Message) int {
	n := 0
	for i := range all {
		n += len(all[i].before) + idBytes + len(all[i].after)
	}
	return n / max(len(all), 1)
}
