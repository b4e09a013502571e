package rocketmq

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

var _ store.RetainedView = (*Store)(nil)

// maxHealthyLag is the lag above which clients begin to time out. By then, a broker that has merely
// stopped answering pulls no longer counts as lag.
const maxHealthyLag = cluster.QueryTimeout

// SystemLogLags returns how far this node's views are behind.
func (s *Store) SystemLogLags() (sessions, retained time.Duration) {
	for _, l := range s.systemLogs {
		if l.Topic() == s.opts.Prefix.Retained() {
			retained = l.Lag()
		} else {
			sessions = l.Lag()
		}
	}
	return sessions, retained
}

// lagProblems returns a problem for each system log that this node does not keep up with.
func (s *Store) lagProblems() (all []health.Problem) {
	for _, l := range s.systemLogs {
		if lag := l.Lag(); lag > maxHealthyLag {
			all = append(all, health.SystemLogLagging.New(fmt.Sprintf("this node is %v behind %s", lag.Round(time.Second), l.Name())))
		}
	}
	return all
}
