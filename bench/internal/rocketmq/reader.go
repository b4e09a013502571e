package rocketmq

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
)

const (
	longPollTimeout = 15 * time.Second // long-poll timeout, the same as in RocketMQ's consumers
	pullBatchSize   = 32               // messages per pull, the maximum that brokers return
)

// reader long-polls one queue. When a response arrives, it issues the next pull from the
// connection's reader goroutine.
type reader struct {
	t     *tail
	queue int32
	at    int64  // next offset to pull
	seq   uint64 // next expected sequence number; rejected sends leave gaps
}

func (r *reader) pull() {
	req := remoting.PullRequest{Topic: tailed, QueueID: r.queue, Offset: r.at, MaxMsgs: pullBatchSize, Suspend: longPollTimeout}
	r.t.puller.Pull(r.t.addr, &req, time.Now().Add(longPollTimeout+responseTimeout), r.pulled)
}

func (r *reader) pulled(res remoting.PullResult, err error) {
	if err == nil && res.Status == remoting.OffsetIllegal {
		err = fmt.Errorf("queue %d: offset %d is outside the range %d to %d", r.queue, r.at, res.MinOffset, res.MaxOffset)
	}
	if err == nil && res.Status == remoting.Found {
		err = r.decodeAnswer(res.Body)
		r.at = res.NextOffset
	}
	if err != nil {
		r.t.fail(err)
		return
	}
	r.pull()
}

// decodeAnswer decodes and records the messages of one pull response.
func (r *reader) decodeAnswer(body []byte) error {
	t := r.t
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(body) > 0 {
		var m message.Message
		var err error
		m, body, err = message.Decode(body)
		if err != nil {
			return err
		}
		p, ok := minimqtt.ReadPayload(m.Body)
		if ok && p.Mark != t.mark {
			continue // left over from an earlier run
		}
		if !ok || p.Stream != uint32(r.queue) {
			t.result.Damaged++
			continue
		}
		if p.Seq < r.seq {
			// Two sends were in flight, and the broker's threads stored the second one first.
			t.result.Reordered++
		}
		r.seq = max(r.seq, p.Seq+1)
		t.noteArrivalLocked(p)
	}
	t.checkCompleteLocked()
	return nil
}
