package userlog

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

const (
	maintainInterval = time.Second
	deniedBackoff    = time.Minute // after a broker has refused to create the topic
)

// The names of the problems.
const (
	unavailable = "UsersUnavailable"
	stale       = "UsersStale"
	notSaved    = "UsersNotSaved"
	notAccepted = "UsersNotAccepted"
)

// Problems returns what keeps the list from being current and durable.
func (l *Log) Problems() []health.Problem { return l.problems.List() }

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
	l.setProblem(unavailable, "", neverRead, "this node has never read the list of users, so it refuses them as unavailable", hint)
	l.setProblem(stale, "", cutOff, "this node uses its last list of users, which may lack new users and revocations", hint)
}

// setProblem raises a problem, or clears it if err is nil.
func (l *Log) setProblem(name, key string, err error, text, hint string) {
	if err == nil || l.Cluster.Context.Err() != nil {
		l.problems.Clear(name, key)
		return
	}
	if !slices.ContainsFunc(l.Problems(), func(p health.Problem) bool { return p.Name == name }) {
		l.Cluster.Log.Warn("the list of users needs attention", "problem", name, "err", err, "hint", hint)
	}
	l.problems.Raise(key, health.Problem{Name: name, Text: text + ": " + err.Error(), Hint: hint})
}

// maintain keeps the list in the journal and on every broker. It is separate from watch, because it
// waits for the disk.
func (l *Log) maintain() {
	for ctx := l.Cluster.Context; ctx.Err() == nil; {
		syncutil.Sleep(ctx, maintainInterval)
		if !l.complete.Load() || l.List.Len() == 0 {
			continue
		}
		l.setProblem(notSaved, "disk", l.List.Save(), "changes of users apply, but are not saved on this node",
			"check the disk that holds dataDir")
		if ctx.Err() != nil {
			return
		}
		round, cancel := context.WithTimeout(ctx, catchUpTimeout)
		copies, _ := l.findCopies(round) // watch reports the error
		l.setProblem(notSaved, "rocketmq", l.renewalError(copies, l.announce(round)),
			"RocketMQ lacks changes of users, or is about to delete them",
			"keep this node and its dataDir, and check that RocketMQ accepts writes to the topic "+l.Topic)
		l.notes.Extend(round, l.usableBrokers())
		cancel()
		var old error
		if l.List.Count() > 0 && l.OldNodes() {
			old = errors.New("a node of version 0.4 or earlier is running")
		}
		l.setProblem(notAccepted, "", old, "some nodes refuse the stored users, and none can change them", "upgrade all nodes")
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
