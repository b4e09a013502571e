package remoting

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
)

// A broker keeps a message that is not yet due, or not yet committed, in one of these topics. It
// copies the message to its real topic later, even if it has been made read-only since.
const (
	halfTopic        = "RMQ_SYS_TRANS_HALF_TOPIC"
	halfTopicRocksDB = "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC" // with transRocksDBEnable
	timerTopic       = "rmq_sys_wheel_timer"              // since 5.0
	delayTopic       = "SCHEDULE_TOPIC_XXXX"              // queue 0 holds delay level 1
)

// isScheduleTopic reports whether name is one of these topics, which all namespaces share.
func isScheduleTopic(name string) bool {
	return name == halfTopic || name == halfTopicRocksDB || name == timerTopic || name == delayTopic
}

const (
	// halfGroup is the group whose offset shows up to where all transactions have ended.
	halfGroup = systemGroupPrefix + "TRANS"
	// assumedDelayLevels applies if a broker hides its configuration. The default is 18.
	assumedDelayLevels = 64
)

// ErrUncountable means that a broker may have scheduled messages, but does not report how many.
var ErrUncountable = errors.New("the broker does not report their number")

// Scheduled counts one kind of messages that a broker has accepted, but has yet to add to their
// topics. It covers all topics of the broker.
type Scheduled struct {
	Kind  string // such as "timer messages"
	Count int64
	Err   error // why Count is unknown
}

// ScheduledMessages returns each kind of scheduled messages that a broker has, or may have. An
// empty queue proves that there are none, which also works through a proxy. Otherwise, this needs
// BrokerRuntime, so do not call it often.
func (c *Client) ScheduledMessages(ctx context.Context, addr string) (all []Scheduled) {
	s := scheduleCounter{
		client: c, addr: addr,
		config:  sync.OnceValues(func() (map[string]string, error) { return c.BrokerConfig(ctx, addr) }),
		runtime: sync.OnceValues(func() (map[string]string, error) { return c.BrokerRuntime(ctx, addr) }),
	}
	add := func(kind string, count func(context.Context) (int64, error)) {
		if n, err := count(ctx); n > 0 || err != nil {
			all = append(all, Scheduled{kind, n, err})
		}
	}
	add("half messages of transactions", s.countHalfMessages)
	add("timer messages", s.countTimerMessages)
	add("messages with a delay level", s.countDelayedMessages)
	return all
}

// scheduleCounter holds the state of one call of ScheduledMessages.
type scheduleCounter struct {
	client          *Client
	addr            string
	config, runtime func() (map[string]string, error)
}

// fetchRange returns the min and max offsets of a queue.
func (s *scheduleCounter) fetchRange(ctx context.Context, topic string, queueID int32) (first, end int64, err error) {
	end, err = s.client.MaxOffset(ctx, s.addr, topic, queueID)
	if err != nil || end <= 0 {
		return 0, 0, err
	}
	first, err = s.client.MinOffset(ctx, s.addr, topic, queueID)
	return first, end, err
}

// countHalfMessages includes the transactions that have ended since the broker's last check
// (transactionCheckInterval).
func (s *scheduleCounter) countHalfMessages(ctx context.Context) (int64, error) {
	if first, end, err := s.fetchRange(ctx, halfTopicRocksDB, 0); err != nil || first < end {
		return 0, cmp.Or(err, fmt.Errorf("with transRocksDBEnable, %w", ErrUncountable))
	}
	if first, end, err := s.fetchRange(ctx, halfTopic, 0); err != nil || first >= end {
		return 0, err
	}

	checked, err := s.client.ConsumerOffset(ctx, s.addr, halfGroup, halfTopic, 0)
	if err != nil && !errors.Is(err, ErrNoOffset) {
		return 0, err
	}
	// A check appends each open transaction again before it advances the offset, so the end has to
	// be read after the offset.
	first, end, err := s.fetchRange(ctx, halfTopic, 0)
	return end - max(first, checked), err
}

func (s *scheduleCounter) countTimerMessages(ctx context.Context) (int64, error) {
	if first, end, err := s.fetchRange(ctx, timerTopic, 0); err != nil || first >= end {
		return 0, err
	}
	config, err := s.config()
	if err != nil {
		return 0, err
	}
	// In these cases, the broker reports zero whatever it holds.
	switch {
	case config["timerRocksDBEnable"] == "true":
		return 0, fmt.Errorf("with timerRocksDBEnable, %w", ErrUncountable)
	case config["timerWheelEnable"] == "false":
		return 0, fmt.Errorf("without timerWheelEnable, %w", ErrUncountable)
	}

	runtime, err := s.runtime()
	if err != nil {
		return 0, err
	}
	// A message is first behind the timer's offset in the queue, and then in the timer wheel.
	var total int64
	for _, key := range []string{"timerOffsetBehind", "timerCongestNum"} {
		n, err := strconv.ParseInt(runtime[key], 10, 64)
		if err != nil || n < 0 { // Each recall subtracts one, even if it matches no message.
			return 0, fmt.Errorf("%w: %s is %.40q", ErrUncountable, key, runtime[key])
		}
		total += n
	}
	return total, nil
}

func (s *scheduleCounter) countDelayedMessages(ctx context.Context) (total int64, _ error) {
	config, _ := s.config() // assumedDelayLevels covers a failure
	levels := cmp.Or(len(strings.Fields(config["messageDelayLevel"])), assumedDelayLevels)
	for queueID := range int32(levels) {
		first, end, err := s.fetchRange(ctx, delayTopic, queueID)
		if err != nil {
			return 0, err
		}
		if first >= end {
			continue
		}

		runtime, err := s.runtime()
		if err != nil {
			return 0, err
		}
		// The value is "delivered,end". It can be missing until the level's first message is due,
		// and all messages then count.
		text, _, _ := strings.Cut(runtime[fmt.Sprint("scheduleMessageOffset_", queueID+1)], ",")
		if delivered, err := strconv.ParseInt(text, 10, 64); err == nil {
			first = max(first, delivered)
		}
		total += max(end-first, 0)
	}
	return total, nil
}
