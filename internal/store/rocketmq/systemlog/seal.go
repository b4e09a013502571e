package systemlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// The tags of the messages that hold no records for the view.
const (
	sealTag = "MQTT_SYS_SEAL"
	skipTag = "MQTT_SYS_SKIP" // see Log.WriteToOldVersions and Queue.announce
)

// seal is the only record of a message with sealTag. Only the first seal of a segment counts.
type seal struct {
	To string `json:"to"` // the name of the new broker
	// After is a broker offset below which there is no other seal. It lets a reader that has jumped
	// into the segment find the first one.
	After int64 `json:"after"`
}

func hasTag(m *message.Message, tag string) bool {
	value, _ := message.Property(m.Properties, "TAGS")
	return string(value) == tag
}

// sealIn returns the seal in a message of s, or nil if it is not a valid one.
func (s *segment) sealIn(m *message.Message) *seal {
	if !hasTag(m, sealTag) || m.CheckCRC() != nil || s.index >= registry.MaxMoves {
		return nil
	}
	var body []byte
	eachRecord(m.Body, func(record []byte) { body = record })
	found := new(seal)
	if json.Unmarshal(body, found) != nil || found.To == "" || logical.CheckpointAfter(m).Key == "" {
		return nil
	}
	found.After = min(max(found.After, 0), m.QueueOffset)
	return found
}

// findSeal reads the last segment of c between two broker offsets. If it finds a seal, it extends
// the queue's chain. It stops early at a message that the broker has not made readable yet.
func (q *Queue) findSeal(ctx context.Context, c *chain, from, to int64) error {
	l, s := q.log, c.last()
	err := l.opts.Registry.Scan(ctx, s.Queue, from, to, func(m *message.Message) error {
		found := s.sealIn(m)
		if found == nil {
			s.noteUnsealed(m.QueueOffset + 1)
			return nil
		}
		move := registry.Move{To: found.To, Offset: m.QueueOffset, Time: m.StoreTimestamp, Key: logical.CheckpointAfter(m).Key}
		q.addMoves(append(slices.Clone(c.moves), move))
		return cluster.ErrStop
	})
	if errors.Is(err, cluster.ErrStop) {
		return nil
	}
	return err
}

func (q *Queue) addMoves(moves []registry.Move) {
	q.log.opts.Registry.AddMoves(q.log.topic, q.Number, moves)
	q.log.followMoves() // The registry does not call it if another goroutine is about to.
}

// sendTagged writes one message past the Writer, and returns its broker offset. extra are further
// encoded properties.
func (l *Log) sendTagged(ctx context.Context, to cluster.QueueName, tag string, body, extra []byte) (int64, error) {
	var offset int64
	props, err := codec.SystemProperties(l.opts.IDs, tag)
	if err == nil {
		offset, err = l.cluster.WriteSync(ctx, l.cluster.BrokerNamed(to.Broker), &remoting.SendRequest{
			Topic: to.Topic, QueueID: to.ID, BrokerName: to.Broker, Born: time.Now(), Properties: string(props) + string(extra), Body: body,
		})
	}
	if err != nil {
		return 0, fmt.Errorf("write to topic %s on broker %s: %w", to.Topic, to.Broker, err)
	}
	return offset, nil
}
