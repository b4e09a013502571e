package userlist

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
func (r *Replicator) watch() {
	for ctx := r.Cluster.Context; ; {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-time.After(maintainInterval):
		}
		if r.inUse() || !r.searched.Load() {
			_, err := r.CatchUp(ctx, false)
			r.reportRead(err)
		}
	}
}

func (r *Replicator) reportRead(err error) {
	hint := "check that this node can reach RocketMQ, and that its account may read and write the topic " + r.Topic
	neverRead, cutOff := err, error(nil)
	if r.HasList() {
		neverRead, cutOff = nil, err
	}

	unavailable := health.UsersUnavailable.New("this node has never read the list of users, so it refuses them as unavailable")
	stale := health.UsersStale.New("this node uses its last list of users, which may lack new users and revocations")
	r.Problems.Observe(neverRead, "", unavailable.WithHint(hint), "problem", unavailable.Name)
	r.Problems.Observe(cutOff, "", stale.WithHint(hint), "problem", stale.Name)
}

// maintain keeps the list in the journal and on every broker. It is separate from watch, because it
// waits for the disk.
func (r *Replicator) maintain() {
	notOnDisk := health.UsersNotSaved.New("changes of users apply, but are not saved on this node").
		WithHint("check the disk that holds dataDir")
	notInRocketMQ := health.UsersNotSaved.New("RocketMQ lacks changes of users, or is about to delete them").
		WithHint("keep this node and its dataDir, and check that RocketMQ accepts writes to the topic " + r.Topic)
	notAccepted := health.UsersNotAccepted.New("some nodes refuse the stored users, and none can change them").
		WithHint("upgrade all nodes")

	for ctx := r.Cluster.Context; ctx.Err() == nil; {
		syncutil.Sleep(ctx, maintainInterval)
		if !r.complete.Load() || r.List.Len() == 0 {
			continue
		}
		r.Problems.Observe(r.List.Save(), "disk", notOnDisk, "problem", notOnDisk.Name)
		if ctx.Err() != nil {
			return
		}
		round, cancel := context.WithTimeout(ctx, catchUpTimeout)
		copies, _ := r.findCopies(round) // watch reports the error
		r.Problems.Observe(r.renewalError(copies, r.announce(round)), "rocketmq", notInRocketMQ, "problem", notInRocketMQ.Name)
		r.notes.Extend(round, r.usableBrokers())
		cancel()
		var old error
		if r.List.Count() > 0 && !r.AllSupportUsers() {
			old = errors.New("a node of version 0.4 or earlier is running")
		}
		r.Problems.Observe(old, "", notAccepted, "problem", notAccepted.Name)
	}
}

// renewalError returns why no copy that can be read is complete and announced.
func (r *Replicator) renewalError(copies []*cluster.Queue, unannounced error) (err error) {
	for _, q := range copies {
		if r.isUnreadable(q) {
			continue
		}
		err = r.keeper.RenewalError(q)
		if err == nil {
			return unannounced
		}
	}
	return err
}

// usableBrokers returns the brokers that have the registry and can take a copy now.
func (r *Replicator) usableBrokers() (brokers []*cluster.Broker) {
	for _, q := range r.Registry.Notes.LiveQueues() {
		if b := q.Broker; !b.IsRetired() && b.MayRead() {
			brokers = append(brokers, b)
		}
	}
	return brokers
}
