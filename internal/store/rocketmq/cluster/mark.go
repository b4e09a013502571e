package cluster

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// A node marks each first-level topic that it creates, with remoting.SysFlagMQTT in the request
// that creates it. The mark is therefore never behind the topic, does not expire, and is visible in
// the route to the nodes of every cell. Package registry decides what follows from it.

// IsMarked reports whether the last route that listed the topic had the mark on every broker. It
// takes no lock.
func (t *Topic) IsMarked() bool { return t.marked.Load() }

// IsRouted reports whether the name servers have a route for the topic. Unlike IsPresent, it is
// also true for a static topic, and for a topic of another RocketMQ cluster.
func (t *Topic) IsRouted() bool { return t.routed.Load() }

// noteMarks takes a complete route of t, which is empty if the topic does not exist.
func (t *Topic) noteMarks(r remoting.Route) {
	if len(r.Queues) > 0 {
		t.marked.Store(!slices.ContainsFunc(r.Queues, func(d remoting.QueueData) bool { return !hasMark(d.SysFlag) }))
	}
	t.routed.Store(len(r.Queues) > 0)
}

func hasMark(sysFlag int32) bool { return sysFlag&remoting.SysFlagMQTT != 0 }

// markFor returns the SysFlag of a new topic. The default topic gets no mark, because the clients
// of other installations could then name it.
func (c *Cluster) markFor(name string) int32 {
	if topic.Reserved(name) || name == c.opts.DefaultTopic {
		return 0
	}
	return remoting.SysFlagMQTT
}

// HasUnmarkedCopy reports whether a broker has t without the mark, although t has no route. Name
// servers that have just started lack the routes of existing topics, and so do those that have lost
// a broker. A broker that does not answer counts if a route has ever listed it for t.
func (c *Cluster) HasUnmarkedCopy(ctx context.Context, t *Topic) bool {
	return c.findCopy(ctx, t, false)
}

// HasCopy is like HasUnmarkedCopy, but also counts a topic with the mark.
func (c *Cluster) HasCopy(ctx context.Context, t *Topic) bool { return c.findCopy(ctx, t, true) }

func (c *Cluster) findCopy(ctx context.Context, t *Topic, countsMarked bool) bool {
	ctx, cancel := context.WithTimeout(ctx, attributesTimeout)
	defer cancel()

	var found atomic.Bool
	ForEachParallel(slices.DeleteFunc(c.allBrokers(), c.IsReplaced), func(b *Broker) {
		var conf remoting.TopicConfig
		addr, err := b.LiveAddr()
		if err == nil {
			conf, err = c.Client.TopicConfig(ctx, addr, t.Name)
		}
		hadQueues, _ := t.queuesOn(b)
		mayHaveIt := err != nil && !errors.Is(err, remoting.ErrNotFound) && hadQueues > 0
		if mayHaveIt || (err == nil && (countsMarked || !hasMark(conf.SysFlag))) {
			found.Store(true)
		}
	})
	return found.Load()
}

// Mark adds the mark to t on the brokers that lack it.
func (c *Cluster) Mark(ctx context.Context, t *Topic) (err error) {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	for _, b := range c.Masters() {
		if _, isInRoute := t.queuesOn(b); isInRoute && b.MayRead() {
			err = errors.Join(err, c.Client.AddSysFlag(ctx, b.Addr(), t.Name, c.markFor(t.Name)))
		}
	}
	return err
}

// AbsentBrokers returns the brokers that are known and not replaced, but have no live master.
func (c *Cluster) AbsentBrokers() []*Broker {
	return slices.DeleteFunc(c.allBrokers(), func(b *Broker) bool {
		_, err := b.LiveAddr()
		return err == nil || c.IsReplaced(b)
	})
}

// CannotCreateTopics reports whether RocketMQ is known to let the client create no topics, except
// perhaps for names that access control allows one by one. It changes nothing.
func CannotCreateTopics(ctx context.Context, client *remoting.Client, clusterName string) bool {
	// A node that is starting waits for the result, which only decides about a warning.
	const timeout = 2 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	info, err := client.ClusterInfo(ctx)
	if err != nil {
		return errors.Is(err, remoting.ErrProxy) || IsForbidden(err)
	}

	isDenied := false
	for _, b := range info.Brokers {
		if b.Addrs[masterID] == "" || (clusterName != "" && b.Cluster != clusterName) {
			continue
		}
		isDenied = client.DeniesNewTopics(ctx, b.Addrs[masterID])
		if !isDenied {
			break
		}
	}
	return isDenied
}
