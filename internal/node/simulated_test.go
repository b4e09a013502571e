package node_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
)

// harness is the embedded node, whose own name would hide its method Node.
type harness = nodetest.Node

// simulated is a node with a fake disk and a system clock that can be set.
type simulated struct {
	*harness
	t     *testing.T
	files *crashfs.FS

	slowOp, delay atomic.Int64 // see slowDown
	clockAhead    atomic.Int64
}

func simulate(t *testing.T, settings ...string) *simulated {
	return simulateAt(t, time.Now(), settings...)
}

func (s *simulated) wall() time.Time {
	return time.Now().Round(0).Add(time.Duration(s.clockAhead.Load()))
}

func (s *simulated) setClock(to time.Time) { s.clockAhead.Store(int64(time.Until(to))) }

// simulateAt starts a node whose system clock shows the given time.
func simulateAt(t *testing.T, boot time.Time, settings ...string) *simulated {
	return simulateOn(t, boot, 10<<30, settings...)
}

// simulateOn is like simulateAt, with a disk of the given size.
func simulateOn(t *testing.T, boot time.Time, diskSize int64, settings ...string) *simulated {
	return simulateWith(t, node.Control{}, boot, diskSize, settings...)
}

// simulateWith is like simulateOn, and replaces the field Host of control.
func simulateWith(t *testing.T, control node.Control, boot time.Time, diskSize int64, settings ...string) *simulated {
	s := &simulated{t: t, files: crashfs.WithoutCrashes()}
	s.setClock(boot)

	s.files.Limit(diskSize)
	disk := errorfs.Wrap(s.files, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if int64(op.Kind) == s.slowOp.Load() && strings.HasSuffix(op.Path, ".log") {
			for began := time.Now(); time.Since(began) < time.Duration(s.delay.Load()); {
				time.Sleep(time.Second / 10)
			}
		}
		return nil
	}))

	control.Host = node.Host{Disk: disk, Wall: s.wall}
	s.harness = nodetest.Start(t, nodetest.Config(t, "", settings...), nodetest.Options{Control: control})
	t.Cleanup(func() { s.delay.Store(0) }) // before the node stops
	return s
}

func (s *simulated) admin() *admin.Admin { return s.Node().Admin() }

func overviewOf(a *admin.Admin) admin.Overview {
	o, _ := a.Cluster().Overview()
	return o
}

// slowDown delays one kind of operation on the log.
func (s *simulated) slowDown(op errorfs.OpKind, by time.Duration) {
	s.slowOp.Store(int64(op))
	s.delay.Store(int64(by))
}

// expectExportedProblems returns the problems of the overview, and checks that the metrics agree.
func (s *simulated) expectExportedProblems() []health.Problem {
	s.t.Helper()
	all := overviewOf(s.admin()).Problems
	var names []string
	for _, p := range all {
		names = append(names, p.Name)
	}
	node.ExpectProblemSeries(s.t, s.Node(), names...)
	return all
}
