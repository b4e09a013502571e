package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func withWill(p *mqtt.Connect) {
	p.HasWill, p.Will.Topic, p.Will.QoS = true, []byte("plug/state"), 1
}

// expectHealth also checks that the problems, the log and the counters blame only the disk.
func (s *simulated) expectHealth(want string) {
	s.t.Helper()
	o := overviewOf(s.admin())
	if o.Health != want || (len(o.Problems) > 0 && o.Problems[0].Name != "SlowDisk") {
		s.t.Errorf("the health is %q, want %q: %+v", o.Health, want, o.Problems)
	}
	for _, p := range s.expectExportedProblems() {
		if !strings.Contains(p.Text, "disk") {
			s.t.Errorf("unexpected problem: %+v", p)
		}
	}
	for line := range strings.Lines(s.Log()) {
		if !strings.Contains(line, "level=INFO") && !strings.Contains(line, "disk is") {
			s.t.Errorf("unexpected warning: %s", line)
		}
	}
	if n := s.Node().Server().Stats().Timeouts; n != 0 {
		s.t.Errorf("%d connections timed out", n)
	}
}

func TestSlowDisk(t *testing.T) {
	for name, test := range map[string]func(*simulated, *mqtttest.Client){
		"connect and takeover": func(s *simulated, meter *mqtttest.Client) {
			_ = meter.Close()
			s.Connect("plug", withWill).MustSend(meter.Message("d/2", "x", 1))
			time.Sleep(time.Second)
			s.Connect("plug", withWill).Disconnect()
		},
		"keep-alive": func(_ *simulated, meter *mqtttest.Client) {
			meter.ExpectCode(mqtt.PUBACK, mqtt.Success)
			meter.Ping()
		},
		"last acknowledgment": func(_ *simulated, meter *mqtttest.Client) {
			meter.MustSend(&mqtt.Disconnect{})
			meter.ExpectCode(mqtt.PUBACK, mqtt.Success)
		},
		"impatient clients": func(s *simulated, meter *mqtttest.Client) {
			_ = meter.Close()
			for i := range 10 {
				time.Sleep(time.Second)
				s.Connect("again")
				_ = s.Connect(fmt.Sprint("random", i)).Close()
			}
		},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			s := simulate(t, "flappingLimit=5")
			meter := s.Connect("meter", func(p *mqtt.Connect) { p.KeepAlive = 1 })
			s.slowDown(errorfs.OpFileSyncData, 6*time.Second)
			meter.MustSend(meter.Message("d/1", "x", 1))
			time.Sleep(time.Second / 5)
			test(s, meter)
			_ = meter.Close()
			s.expectHealth(admin.HealthWarning)
			s.delay.Store(0)
			time.Sleep(time.Minute)
			s.expectHealth(admin.HealthOK)
		})
	}
}

func TestStalledDisk(t *testing.T) {
	for name, op := range map[string]errorfs.OpKind{"sync": errorfs.OpFileSyncData, "write": errorfs.OpFileWriteAt} {
		testutil.Simulate(t, name, func(t *testing.T) {
			s := simulate(t, "maxPendingConnects=2")
			s.slowDown(op, time.Hour)
			for range 2 { // before and after the node has noticed
				var waiting []*mqtttest.Client
				for i := range 4 {
					c := s.Dial(mqtt.V311)
					c.MustSend(mqtttest.Hello(fmt.Sprint(i), withWill, mqtttest.V311))
					waiting = append(waiting, c)
				}
				for _, c := range waiting {
					c.ExpectClose()
				}
			}
			watcher := s.Connect("watcher") // needs no write
			watcher.Subscribe("plug/state", 0)
			s.expectHealth(admin.HealthCritical)
			s.delay.Store(0)
			time.Sleep(2 * time.Minute)
			s.expectHealth(admin.HealthOK)
			watcher.Ping() // a refused client has no will
			s.Connect("0", withWill)
		})
	}
}

func TestSlowSyncInBackground(t *testing.T) {
	testutil.Simulate(t, "hangs", func(t *testing.T) {
		s := simulate(t, "flushDiskType=ASYNC_FLUSH")
		s.slowDown(errorfs.OpFileSyncData, time.Hour)
		s.Connect("meter").Publish("d/1", "x", 1)
		time.Sleep(time.Minute)
		s.Connect("plug", withWill)
		s.expectHealth(admin.HealthWarning)
	})
}

func TestOneSlowSyncIsNoProblem(t *testing.T) {
	testutil.Simulate(t, "two seconds", func(t *testing.T) {
		s := simulate(t)
		s.slowDown(errorfs.OpFileSyncData, 2*time.Second)
		s.Connect("meter").Publish("d/1", "x", 1)
		s.expectHealth(admin.HealthOK)
	})
}
