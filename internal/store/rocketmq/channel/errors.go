package channel

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/notes"
)

var errAbsent = errors.New("it does not exist")

// Err implements store.Channel. The error includes the remedy.
func (c *Channel) Err() error { return c.explain(c.cause()) }

func (c *Channel) cause() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.causeLocked()
}

// causeLocked returns nil if a queue may work. Otherwise it prefers a cause that needs an operator.
func (c *Channel) causeLocked() (cause error) {
	for _, q := range c.queues {
		err := cmp.Or(q.checkUsable(), q.writeErr)
		if err == nil || errors.Is(err, notes.ErrUnread) {
			return nil
		}
		if !q.Broker.IsRetired() && !needsOperator(cause) {
			cause = err
		}
	}
	return cmp.Or(cause, c.absence)
}

// setAbsence records the error of an attempt to find or create the topic, which may be nil.
func (c *Channel) setAbsence(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	switch refused, _ := errors.AsType[*remoting.ResponseError](err); {
	case err == nil:
		c.absence = errAbsent
	case refused != nil && refused.Code == remoting.CodeNotSupported:
		c.absence = fmt.Errorf("%w, and RocketMQ's proxy cannot create topics", errAbsent)
	default:
		c.absence = err
	}
	c.checkTriedLocked()
}

// needsOperator tells a missing topic or right from an outage, which the store reports elsewhere.
func needsOperator(err error) bool {
	return errors.Is(err, errAbsent) || cluster.IsMissing(err) || cluster.IsForbidden(err)
}

func (c *Channel) explain(err error) error {
	if err == nil {
		return nil
	}
	client := c.cluster.Client
	err = fmt.Errorf("cannot use the RocketMQ topic %s: %w", client.FullName(c.opts.Topic), err)
	if needsOperator(err) {
		return fmt.Errorf("%w; %s", err, remedy(client, c.opts.Topic))
	}
	return err
}

// remedy names all that the topic needs, because RocketMQ reveals one missing right at a time.
func remedy(client *remoting.Client, topic string) string {
	name, attributes := client.FullName(topic), ""
	if client.IsProxied() {
		attributes = " -a +message.type=NORMAL"
	}
	return fmt.Sprintf("grant the account Pub, Sub and Get on %s (PUB|SUB in plain_acl.yml), and if the topic is missing, run: "+
		"mqadmin updateTopic -n NAMESRV -c CLUSTER -t %[1]s -r 1 -w 1%s", name, attributes)
}

// logChange warns once when the channel needs an operator, and logs when it works again. It takes
// and returns whether the warning is in effect.
func (c *Channel) logChange(warned bool) bool {
	switch err := c.cause(); {
	case !warned && needsOperator(err):
		c.cluster.Log.Warn("cannot see or ask the other nodes; clients are not affected", "topic", c.opts.Topic, "err", err,
			"hint", remedy(c.cluster.Client, c.opts.Topic))
		return true
	case warned && err == nil:
		c.cluster.Log.Info("can see and ask the other nodes again", "topic", c.opts.Topic)
		return false
	}
	return warned
}
