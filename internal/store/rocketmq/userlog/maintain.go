package userlog

import (
	"context"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

const (
	maintainInterval = time.Second
	deniedBackoff    = time.Minute // after a broker has refused to create the topic
)

// watch finds new copies, and reports whether the list can be read.
func (l *Log) watch() {
	for ctx := l.Cluster.Context; ; {
		select {
		case <-ctx.Done():
			return
		case <-l.wake:
		case <-time.After(maintainInterval):
		}
		if l.inUse() || !l.searched.Load() {
			_, err := l.CatchUp(ctx, false)
			l.reportRead(err)
		}
	}
}

func (l *Log) reportRead(err error) {
	hint := "check that this node can reach RocketMQ, and that its account may read and write the topic " + l.Topic
	neverRead, cutOff := err, error(nil)
	if l.HasList() {
		neverRead, cutOff = nil, err
	}

	unavailable := health.UsersUnavailable.New("this node has never read the list of users, so it refuses them as unavailable")
	stale := health.UsersStale.New("this node uses its last list of users, which may lack new users and revocations")
	l.Problems.Observe(neverRead, "", unavailable.WithHint(hint), "problem", unavailable.Name)
	l.Problems.Observe(cutOff, "", stale.WithHint(hint), "problem", stale.Name)
}

// maintain keeps the list in the journal and on every broker. It is separate from watch, because it
// waits for the disk.
func (l *Log) maintain() {
	notOnDisk := health.UsersNotSaved.New("changes of users apply, but are not saved on this node").
		WithHint("check the disk that holds dataDir")
	notInRocketMQ := health.UsersNotSaved.New("RocketMQ lacks changes of users, or is about to delete them").
		WithHint("keep this node and its dataDir, and check that RocketMQ accepts writes to the topic " + l.Topic)
	notAccepted := health.UsersNotAccepted.New("some nodes refuse the stored users, and none can change them").
		WithHint("upgrade all nodes")

	for ctx := l.Cluster.Context; ctx.Err() == nil; {
		syncutil.Sleep(ctx, maintainInterval)
		if !l.complete.Load() || l.List.Len() == 0 {
			continue
		}
		l.Problems.Observe(l.List.Save(), "disk", notOnDisk, "problem", notOnDisk.Name)
		if ctx.Err() != nil {
			return
		}
		round, cancel := context.WithTimeout(ctx, catchUpTimeout)
		copies, _ := l.findCopies(round) // watch reports the error
		l.Problems.Observe(l.renewalError(copies, l.announce(round)), "rocketmq", notInRocketMQ, "problem", notInRocketMQ.Name)
		l.notes.Extend(round, l.usableBrokers())
		cancel()
		var old error
		if l.List.Count() > 0 && l.OldNodes() {
			old = errors.New("a node of version 0.4 or earlier is running")
		}
		l.Problems.Observe(old, "", notAccepted, "problem", notAccepted.Name)
	}
}

// renewalError returns why no copy that can be read is complete and announced.
func (l *Log) renewalError(copies []*cluster.Queue, unannounced error) (err error) {
	for _, q := range copies {
		if l.isUnreadable(q) {
			continue
		}
		err = l.keeper.RenewalError(q)
		if err == nil {
			return unannounced
		}
	}
	return err
}

// usableBrokers returns the brokers that have the registry and can take a copy now.
func (l *Log) usableBrokers() (brokers []*cluster.Broker) {
	for _, q := range l.Registry.Notes.LiveQueues() {
		if b := q.Broker; !b.IsRetired() && b.MayRead() {
			brokers = append(brokers, b)
		}
	}
	return brokers
}
