//go:build rocketmq || long

package cluster

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	sitePublishInterval = 200 * time.Millisecond
	siteMoveInterval    = 2 * time.Second
)

// site is a mixed fleet on three nodes and two RocketMQ brokers. Its devices publish telemetry and
// retained state, receive commands, and report their presence with wills. Its back end is a shared
// subscription group, an archive and a presence monitor. Half of the devices keep moving.
type site struct {
	*workload
	cluster *rocketmqtest.Cluster
	nodes   []*broker.Broker

	members []*reader // of the group; not in workload.readers, because each gets only a part
	beacons []*beacon
	monitor *monitor
	moving  []*roamer
}

// startSite starts a site with the given number of devices of each kind.
func startSite(t *testing.T, devices int, set ...string) *site {
	t.Helper()
	return startSiteOn(t, rocketmqtest.Start(t, rocketmqtest.Options{Brokers: 2}), devices, set...)
}

func startSiteOn(t *testing.T, c *rocketmqtest.Cluster, devices int, set ...string) *site {
	t.Helper()
	s := &site{cluster: c, monitor: newMonitor("monitor")}
	o := willOptions(s.cluster, broker.Failover(), set...)
	o.NoRace, o.Exporter = true, true
	s.nodes = startNodes(t, 3, o)
	s.workload = newWorkload(t, addresses(s.nodes))
	s.backoff = 500 * time.Millisecond

	var telemetry []*stream
	for i := range devices {
		state := s.stream(fmt.Sprint("up/state/", i), byte(1+i%2))
		state.retain = true
		telemetry = append(telemetry, state, s.stream(fmt.Sprint("up/meter/", i), 2))
	}
	s.addReader(s.monitor.reader, 1)
	s.addReader(newReader("archive", mqtt.V311, 2, "up/#", telemetry), 2)
	for i := range len(s.nodes) + 1 {
		s.addMember(newReader(fmt.Sprint("member-", i), version(i), 2, "$share/workers/up/#", telemetry), i)
	}
	s.moving = append(s.moving, s.roamers[len(s.roamers)-1])
	for i := range devices {
		first, v := len(s.roamers), version(i/2)
		commands := s.stream(fmt.Sprint("down/", i), byte(1+i%2))
		s.addReader(newReader(fmt.Sprint("actuator-", i), v, 2, commands.topic, []*stream{commands}), i)
		s.addWriter(newWriter(fmt.Sprint("controller-", i), v, commands), i+1)
		s.addWriter(newWriter(fmt.Sprint("sensor-", i), v, telemetry[2*i]), i)
		s.addWriter(newWriter(fmt.Sprint("meter-", i), v, telemetry[2*i+1]), i)
		s.beacons = append(s.beacons, newBeacon(fmt.Sprint("beacon-", i), v))
		s.startRoaming(s.connect(s.beacons[i].session, i))
		if i < devices/2 {
			s.moving = append(s.moving, s.roamers[first:]...)
		}
	}
	return s
}

func (s *site) addMember(r *reader, at int) {
	r.ordered = false
	s.members = append(s.members, r)
	l := s.connect(r.session, at)
	testutil.Must(s.t, r.subscribe())
	s.startRoaming(l)
}

// survive injects a fault under traffic, and checks the guarantees once it has ended.
func (s *site) survive(name string, inject func()) {
	s.t.Helper()
	s.publish(sitePublishInterval, 1<<30)
	stopMoving := s.moveRandomly(siteMoveInterval, s.moving)
	s.awaitProgress("before "+name, 3)
	began := time.Now()
	s.t.Logf("%s %s", began.Format("15:04:05.000"), name)
	inject()
	ended := time.Now()
	// Further messages would overwrite a wrong retained value.
	s.stopPublishing()
	s.awaitConnects(stopMoving)
	s.audit()
	s.setOutage(false)
	s.t.Logf("the fault lasted %.1f s, and the fleet had caught up %.1f s later", ended.Sub(began).Seconds(), time.Since(ended).Seconds())
}

// setOutage permits the one exception to order: a message or will can be read late from a broker
// that was down or hung.
func (s *site) setOutage(ongoing bool) {
	s.monitor.setOutage(ongoing)
	for _, st := range s.streams {
		st.setOutage(ongoing)
	}
}

// requireFullService checks that every client can connect and publish on every node without a
// single refusal, and that all messages and wills arrive.
func (s *site) requireFullService() {
	s.t.Helper()
	for i := range s.cluster.Brokers() {
		s.awaitDiagnosis(s.cluster.Broker(i), false)
	}
	refusals := s.countRefusals()
	s.publish(sitePublishInterval, 1<<30)
	var wills []willKey
	for range s.nodes {
		for _, b := range s.beacons {
			wills = append(wills, willKey{b.topic, b.lastConnect()})
		}
		var moves sync.WaitGroup
		for _, r := range s.roamers {
			moves.Go(func() { _ = s.moveTo(r, r.node()+1, leaveDrop) }) // roam reports the error
		}
		s.awaitConnects(moves.Wait)
		s.awaitProgress("after the last fault", 2)
	}
	s.audit()
	s.awaitNone("missing wills", func() (missing []string) {
		wills = slices.DeleteFunc(wills, s.monitor.hasWill)
		for _, w := range wills {
			missing = append(missing, fmt.Sprint(w))
		}
		return missing
	})
	if n := s.countRefusals() - refusals; n > 0 {
		s.t.Errorf("%d CONNECTs or publishes were refused after the cluster had recovered", n)
	}
	s.report()
}

func (s *site) countRefusals() (total int) {
	for _, st := range s.streams {
		_, _, n := st.count()
		total += n
	}
	for _, r := range s.roamers {
		r.mu.Lock()
		for _, n := range r.refused {
			total += n
		}
		r.mu.Unlock()
	}
	return total
}
