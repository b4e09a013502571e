package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A broker that cannot flush or replicate a write in time has stored it anyway, and serves it to
// readers. It only responds with another status than SEND_OK. Such a write is never repeated.

// ErrLessDurable means that a broker is currently responding with such a status. Unlike
// store.ErrNotDurable, it does not say that a particular message was stored.
var ErrLessDurable = errors.New("it is not flushing or replicating messages in time")

// explainStatus returns the cause of a status other than SEND_OK, and the remedy.
func explainStatus(status remoting.SendStatus) (cause, remedy string) {
	switch status {
	case remoting.FlushDiskTimeout:
		return "FLUSH_DISK_TIMEOUT: the broker's disk is slow", "check the broker's disk, reduce its load, or raise its syncFlushTimeout"
	case remoting.SlaveNotAvailable:
		return "SLAVE_NOT_AVAILABLE: the broker has no slave that is in sync", "start the broker's slave, and let it catch up"
	case remoting.FlushSlaveTimeout:
		return "FLUSH_SLAVE_TIMEOUT: the broker's slave is slow or lost", "start the broker's slave, or check its disk and its network"
	default:
		return fmt.Sprintf("status %d", status), health.RocketMQLessDurable.Hint
	}
}

// noteStatus records the status with which b has stored a write. It does not block.
func (c *Cluster) noteStatus(b *Broker, status remoting.SendStatus) {
	if status != remoting.SendOK {
		cause, hint := explainStatus(status)
		if c.opts.RequireSendOK {
			hint += "; until then, QoS 1 and 2 publishes that need this broker are refused (requireSendOk=true)"
		}
		raise(c.opts.Problems, health.RocketMQLessDurable, b.Name, hint, "broker", b.Name, "status", cause)
	}
	if !c.opts.RequireSendOK {
		return
	}

	var isOverdue bool
	b.update(func(j *judge, now time.Time) { isOverdue = j.noteStatus(status, now) })
	if isOverdue {
		c.Tasks.Go(func() {
			// A node whose last broker has failed over is unready, which locks out subscribers.
			if b.MayWrite() && slices.ContainsFunc(c.Masters(), (*Broker).isDurable) {
				c.opts.FailOver(b)
			}
		})
	}
}

// isDurable reports whether new messages can be acknowledged on b.
func (b *Broker) isDurable() bool {
	return b.MayWrite() && !b.IsRetired() && b.CheckDurable() == nil
}

// CheckDurable returns an error that wraps ErrLessDurable if the last write that b has stored was
// not as durable as Options.RequireSendOK demands.
func (b *Broker) CheckDurable() error {
	b.mu.Lock()
	status := b.judge.status
	b.mu.Unlock()
	if status == remoting.SendOK {
		return nil
	}
	cause, _ := explainStatus(status)
	return fmt.Errorf("%w: broker %s: %w: %s", store.ErrUnavailable, b.Name, ErrLessDurable, cause)
}

// ConfirmDurable returns nil if all messages that b has stored are as durable as
// Options.RequireSendOK demands. Reading a message does not show that. A broker flushes and
// replicates its commit log in order, so the status of a new write covers all earlier ones.
func (c *Cluster) ConfirmDurable(ctx context.Context, b *Broker) error {
	if !c.opts.RequireSendOK {
		return nil
	}
	if err := c.probeRegistry(ctx, b, writes); err != nil && !errors.Is(err, errNoProbe) {
		return fmt.Errorf("%w: confirm that broker %s has stored the message durably: %w", store.ErrUnavailable, b.Name, err)
	}
	return b.CheckDurable()
}

// StatusError returns the error for messages that were stored in q with the given status, or nil if
// they may be acknowledged. It logs any status other than SEND_OK.
func (c *Cluster) StatusError(q QueueName, status remoting.SendStatus) error {
	if status == remoting.SendOK {
		return nil
	}
	cause, _ := explainStatus(status)
	c.Log.Warn("RocketMQ stored messages with weaker durability than configured",
		"topic", q.Topic, "broker", q.Broker, "status", cause, "refused", c.opts.RequireSendOK)
	if !c.opts.RequireSendOK {
		return nil
	}
	return fmt.Errorf("%w: topic %s on broker %s: %w: %s", store.ErrUnavailable, q.Topic, q.Broker, store.ErrNotDurable, cause)
}
