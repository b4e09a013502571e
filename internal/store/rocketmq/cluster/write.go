package cluster

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

const (
	// maxSilence is how long a broker may say nothing while a write is waiting for it. The client
	// pings a quiet connection, so this can be shorter than the wait for a disk or a slave.
	maxSilence = 3 * time.Second
	// minSilence applies to a write that is close to its deadline. The ping needs time for its
	// response, or the connection to a working broker would be given up.
	minSilence = time.Second
	// defaultStoreWait is the longest that a master with default settings holds a write while it
	// waits for its disk (syncFlushTimeout) or its slave (slaveTimeout).
	defaultStoreWait = 5 * time.Second
	// storeWaitSlack is the time for everything else that a write involves.
	storeWaitSlack = time.Second
	// MaxWriteTimeout limits the timeout of a write, whatever the broker's settings are, because
	// later writes to the same queue wait behind it.
	MaxWriteTimeout = 16 * time.Second
)

// storeWaitOf returns how long a master with the given settings may hold a write, or 0 if unknown.
func storeWaitOf(conf map[string]string) time.Duration {
	disk, _ := strconv.ParseUint(conf["syncFlushTimeout"], 10, 31)
	slave, _ := strconv.ParseUint(conf["slaveTimeout"], 10, 31)
	return time.Duration(max(disk, slave)) * time.Millisecond
}

// PrepareWrite completes a request to b, and returns its deadline, which allows for the time that
// the broker may wait for its disk or its slave. If the broker falls silent, the request already
// fails after the given time, clamped to between minSilence and maxSilence.
func (c *Cluster) PrepareWrite(b *Broker, r *remoting.SendRequest, silence time.Duration) (deadline time.Time) {
	r.Keepalive = remoting.Keepalive{Topic: c.opts.ProbeTopic, Silence: min(max(silence, minSilence), maxSilence)}
	return time.Now().Add(b.writeTimeout())
}

// writeTimeout returns the timeout of a write. It ends after the broker's own wait, so that the
// broker's response tells whether the message was stored.
func (b *Broker) writeTimeout() time.Duration {
	storeWait := max(time.Duration(b.storeWait.Load()), defaultStoreWait)
	return min(storeWait+storeWaitSlack, MaxWriteTimeout)
}

// Write sends r to b, and passes the result to NoteWrite and then to done. It does not block. The
// outboxes use PrepareWrite and NoteWrite directly, to avoid an allocation.
func (c *Cluster) Write(b *Broker, r *remoting.SendRequest, done func(remoting.SendResult, error)) {
	isJudged := !c.isOptional(r.Topic)
	noted := func(res remoting.SendResult, err error) {
		if isJudged {
			c.NoteWrite(b, res.Status, err)
		}
		done(res, err)
	}
	if addr, err := b.LiveAddr(); err != nil {
		noted(remoting.SendResult{}, err)
	} else {
		c.Client.Send(addr, r, c.PrepareWrite(b, r, maxSilence), noted)
	}
}

// WriteSync is the blocking form of Write, and returns the message's broker offset. If ctx ends
// first, the outcome is unknown.
func (c *Cluster) WriteSync(ctx context.Context, b *Broker, r *remoting.SendRequest) (int64, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}

	var offset int64
	result := make(chan error, 1)
	c.Write(b, r, func(res remoting.SendResult, err error) {
		offset = res.QueueOffset
		result <- err
	})

	select {
	case err := <-result:
		return offset, err
	case <-ctx.Done():
		return 0, fmt.Errorf("%w: %w", remoting.ErrUnknown, ctx.Err())
	}
}

// NoteWrite must be called with the result of each write to b. It does not block.
func (c *Cluster) NoteWrite(b *Broker, status remoting.SendStatus, err error) {
	if err != nil {
		b.NoteFailure(err)
		// A client can provoke the other outcomes, and they say nothing about the broker.
		o, _ := OutcomeOf(err)
		isBrokerFault := o == remoting.Unexplained || o == remoting.MaybeAppended || o == remoting.Unavailable
		if !isBrokerFault {
			return
		}
	}
	b.noteResult(writes, err)
	if err == nil {
		c.noteStatus(b, status)
	}
}
