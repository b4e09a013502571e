//go:build linux && long

package e2e

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// event is something that happens to all apps of a site at once.
type event struct {
	name string
	// happen returns when the cause has gone. It is nil if the settings are the event.
	happen func(*site)
	// check returns an app's faults in what the event is about. It may be nil.
	check func(*site, *app) []string
	// watchFor is for a late effect. The apps are not found right until it has passed.
	watchFor time.Duration
	// harsh is set if the event may stop several apps on mosquitto although they reconnect.
	harsh bool

	// The settings of the apps.
	persistent  bool
	exactlyOnce bool     // readings and commands have QoS 2 instead of 1
	filters     []string // in addition to the filter for commands
	identifiers bool     // a relay gives each subscription an identifier

	// The settings of the broker.
	forbidden  []string // the first-level topics that the apps may not use at first
	maxConn    int
	maxPacket  int // only for rocketmqtt, whose default would take messages of 64 MB to exceed
	smallDisk  bool
	onRocketMQ bool
	relayed    bool // the apps connect through a relay, which would hide a closed port
}

func (e *event) allFilters() []string { return append([]string{"commands/#"}, e.filters...) }

func (e *event) qos() byte {
	if e.exactlyOnce {
		return 2
	}
	return 1
}

const (
	// outageTime lets every library try to reconnect. Node-RED is the slowest, with 15 s.
	outageTime = 20 * time.Second
	// lateWills is longer than the default willGrace, even after the default nodeTimeout.
	lateWills = 20 * time.Second
	// sleepTime is longer than the timeout for the longest default keep-alive, of 60 s.
	sleepTime = 100 * time.Second
	// briefly is long enough for a broker or an app to react.
	briefly = 5 * time.Second

	bulkSize     = 2000
	largeSize    = 16 << 20
	tooLargeSize = 5_000_000
)

func events() []*event {
	// These filters overlap with the filter for commands.
	oneMore, twoMore := []string{commandTopic}, []string{commandTopic, "commands/all/+"}
	extra := []string{"extra"}
	return []*event{
		// The broker fails.
		{name: "restart", happen: restart((*broker.Broker).Stop, 0), watchFor: lateWills},
		{name: "long-restart", happen: restart((*broker.Broker).Stop, outageTime), watchFor: lateWills},
		{name: "kill", happen: restart((*broker.Broker).Kill, 0), watchFor: lateWills},
		{name: "kill-qos2", happen: killWithSessions, watchFor: lateWills, persistent: true, exactlyOnce: true, check: checkExactlyOnce},
		{name: "pause", happen: pauseBroker, watchFor: briefly},
		{name: "connection-limit", happen: reachConnectionLimit, relayed: true, maxConn: 30},
		{name: "full-disk", happen: fillDisk(func(*site) {}), smallDisk: true},
		{name: "full-disk-reconnect", happen: fillDisk(cutConnections), smallDisk: true, relayed: true},
		{name: "full-disk-new-session", happen: fillDisk((*site).replaceApps), smallDisk: true, persistent: true},

		// A cluster fails. mosquitto has none, so it goes through its nearest equivalent.
		{name: "node-drain", happen: drainNode, onRocketMQ: true, relayed: true, watchFor: lateWills},
		{name: "node-kill", happen: killNode, onRocketMQ: true, relayed: true, watchFor: lateWills},
		{name: "rocketmq-restart", happen: restartRocketMQ, onRocketMQ: true, relayed: true, watchFor: lateWills},

		// A connection fails.
		{name: "half-open", happen: leaveHalfOpen(func(*site) { hold(outageTime) }), relayed: true, watchFor: briefly},
		{name: "half-open-new-id", happen: leaveHalfOpen((*site).replaceApps), relayed: true, watchFor: briefly},
		{name: "lost-pubcomp", happen: losePubcomp, relayed: true, persistent: true, exactlyOnce: true, check: checkCompleted},
		{name: "sleep", happen: sleepApps, harsh: true},
		{name: "takeover", happen: takeOver},
		{name: "kick", happen: kick, relayed: true},

		// Access is denied or changes.
		{name: "denied-publish", happen: publishForbidden, forbidden: extra, watchFor: briefly},
		{name: "denied-subscribe", forbidden: extra, filters: []string{"extra/#"}, watchFor: briefly},
		{name: "denied-subscribe-reconnect", happen: cutConnections, relayed: true, forbidden: extra, filters: []string{"extra/#"}},
		{name: "denied-will", forbidden: []string{"status"}},
		{name: "acl-granted", happen: reloadACL(nil), forbidden: []string{"commands"}},
		{name: "acl-edited", happen: reloadACL(extra), watchFor: briefly},
		{name: "acl-withdrawn", happen: withdrawAccess},
		{name: "password", happen: changePassword((*broker.Broker).Reload), harsh: true},
		{name: "password-no-signal", happen: changePassword(func(*broker.Broker) {})},
		{name: "password-rehashed", happen: rehashPassword, watchFor: briefly},

		// The messages are unusual.
		{name: "backlog", happen: collectBacklog, relayed: true, persistent: true, filters: []string{"bulk/#"}, check: checkBulk},
		{name: "retained", happen: subscribeToRetained, check: checkBulk},
		{name: "burst-qos1", happen: publishBurst(1), check: checkBurst, watchFor: briefly},
		{name: "burst-qos2", happen: publishBurst(2), check: checkBurst, watchFor: briefly},
		{name: "large", happen: publishLarge, check: checkLarge},
		{name: "too-large", happen: publishTooLarge, maxPacket: tooLargeSize / 2, relayed: true, watchFor: outageTime},
		{name: "overlap", filters: oneMore, exactlyOnce: true, check: checkInputs},
		{name: "identifiers-2", filters: oneMore, identifiers: true, check: checkInputs},
		{name: "identifiers-3", filters: twoMore, identifiers: true, check: checkInputs},
		{name: "identifiers-session", filters: oneMore, identifiers: true, persistent: true, check: checkInputs},
		{name: "identifiers-session-qos2", filters: oneMore, identifiers: true, persistent: true, exactlyOnce: true, check: checkInputs},
	}
}

// hold lets the cause of an event last.
func hold(d time.Duration) { testutil.WaitUntil(time.Now().Add(d)) }

func restart(stop func(*broker.Broker), downtime time.Duration) func(*site) {
	return func(s *site) {
		stop(s.broker)
		hold(downtime)
		s.broker.Start()
	}
}

// killWithSessions only restarts mosquitto. A kill would lose its sessions, and so excuse any loss.
func killWithSessions(s *site) {
	if s.isMosquitto() {
		s.broker.Stop()
	} else {
		s.broker.Kill()
	}
	s.broker.Start()
}

func pauseBroker(s *site) {
	s.broker.Pause()
	hold(outageTime)
	s.broker.Resume()
}

func cutConnections(s *site) { s.relay.Cut() }

// reachConnectionLimit lets other clients take the apps' connections while the apps are offline.
func reachConnectionLimit(s *site) {
	s.relay.Block()
	var others []*mqtttest.Async
	connectAnother := func() bool {
		user := fmt.Sprint("other-", len(others)%otherUsers)
		c, err := mqtttest.OpenAsync(s.broker.TCP, fmt.Sprint("filler-", len(others)), new(mqtttest.Inbox), loginAs(user))
		if err == nil {
			s.t.Cleanup(c.Close)
			others = append(others, c)
		}
		return err == nil
	}
	for range s.event.maxConn - 1 { // the back end has one connection
		testutil.Eventually(s.t, "another client connects", connectAnother)
	}
	// mosquitto 2.0.11 admits one more client for each connection that has ended.
	for connectAnother() {
		if len(others) > 10*s.event.maxConn {
			s.t.Fatal("the broker has no connection limit")
		}
	}

	s.relay.Unblock()
	hold(outageTime)
	for _, c := range others {
		c.Close()
	}
}

func fillDisk(meanwhile func(*site)) func(*site) {
	return func(s *site) {
		free := fillSmallDisk(s.t, s.broker.Dir())
		if !s.isMosquitto() { // mosquitto keeps its messages in memory
			testutil.Eventually(s.t, "the broker finds its disk full", func() bool {
				return mqtttest.IsRefused(s.backEnd.conn.Load().Publish("probe", "", 1), mqtt.QuotaExceeded)
			})
		}
		meanwhile(s)
		hold(outageTime)
		free()
	}
}

func drainNode(s *site) {
	if s.isMosquitto() {
		restart((*broker.Broker).Stop, 0)(s)
		return
	}
	s.relay.SetTarget(s.peer.TCP)
	s.broker.Run("nodes", "drain", "first", "--keep", "0", "--over", "1s")
	testutil.Eventually(s.t, "the node has no clients left", func() bool { return s.relay.Connections(s.broker.TCP) == 0 })
}

func killNode(s *site) {
	if s.isMosquitto() {
		restart((*broker.Broker).Kill, 0)(s)
		return
	}
	s.relay.SetTarget(s.peer.TCP)
	s.broker.Kill()
}

// restartRocketMQ also makes the apps reconnect, so that their CONNECTs meet the outage.
func restartRocketMQ(s *site) {
	if s.isMosquitto() {
		restart((*broker.Broker).Stop, outageTime)(s)
		return
	}
	s.relay.Block()
	testutil.Must(s.t, s.rocketmq.Broker(0).Stop())
	s.relay.Unblock()
	hold(outageTime)
	testutil.Must(s.t, s.rocketmq.Broker(0).Start())
}

// leaveHalfOpen lets the broker notice the end of the old connections only after the apps are back.
func leaveHalfOpen(comeBack func(*site)) func(*site) {
	return func(s *site) {
		s.relay.CutClientsOnly()
		comeBack(s)
		hold(briefly)
		s.relay.CloseHalfOpen()
	}
}

func losePubcomp(s *site) {
	s.relay.LoseNext(mqtt.PUBCOMP)
	testutil.Eventually(s.t, "each app has lost a PUBCOMP", func() bool { return s.relay.Lost() == len(s.apps) })
}

// sleepApps suspends the apps, like a laptop that is closed.
func sleepApps(s *site) {
	signalAll := func(signal os.Signal) {
		for _, a := range s.apps {
			testutil.Must(s.t, a.process.Signal(signal))
		}
	}
	signalAll(syscall.SIGSTOP)
	hold(sleepTime)
	signalAll(syscall.SIGCONT)
}

// takeOver uses each app's client ID once, like someone who tries its settings in another tool.
func takeOver(s *site) {
	for _, a := range s.apps {
		mqtttest.ConnectAsync(s.t, s.broker.TCP, a.clientID, new(mqtttest.Inbox), loginAs("app")).Close()
	}
}

func kick(s *site) {
	if s.isMosquitto() { // it has no such command
		s.relay.Cut()
		return
	}
	for _, a := range s.apps {
		s.broker.Run("clients", "disconnect", a.clientID, "--yes")
	}
}

func publishForbidden(s *site) {
	for _, a := range s.apps {
		a.publish("extra/"+a.name(), 1, "forbidden")
		a.publish("extra/"+a.name(), 2, "forbidden")
	}
}

func reloadACL(forbidden []string) func(*site) {
	return func(s *site) {
		hold(briefly) // the apps subscribe under the old rules
		s.writeACL(forbidden)
		s.broker.Reload()
	}
}

func withdrawAccess(s *site) {
	s.writeACL(appTopics())
	s.broker.Reload()
	hold(outageTime)
	s.writeACL(nil)
	s.broker.Reload()
}

// changePassword changes the apps' password by mistake, and restores it.
func changePassword(notify func(*broker.Broker)) func(*site) {
	return func(s *site) {
		s.writePasswords("other")
		notify(s.broker)
		hold(outageTime)
		s.writePasswords("secret")
		notify(s.broker)
	}
}

func rehashPassword(s *site) {
	s.writePasswords("secret")
	s.broker.Reload()
}

// bulkPayloads returns bulkSize different payloads.
func bulkPayloads(prefix string) (payloads []string) {
	for i := range bulkSize {
		payloads = append(payloads, fmt.Sprint(prefix, "-bulk-", i))
	}
	return payloads
}

func collectBacklog(s *site) {
	s.relay.Block()
	s.backEnd.publishBulk(s.t, bulkPayloads("all"), false)
	s.relay.Unblock()
}

func subscribeToRetained(s *site) {
	s.backEnd.publishBulk(s.t, bulkPayloads("all"), true)
	for _, a := range s.apps {
		a.subscribe("bulk/#")
	}
}

// publishBurst suspends the broker while the apps publish. Otherwise, it would depend on the speed
// of the disk whether an app gets ahead of the acknowledgments.
func publishBurst(qos byte) func(*site) {
	return func(s *site) {
		s.broker.Pause()
		for _, a := range s.apps {
			a.publish("readings/"+a.name(), qos, bulkPayloads(a.name())...)
		}
		hold(briefly)
		s.broker.Resume()
	}
}

func largePayload(a *app) string { return a.name() + strings.Repeat("x", largeSize) }

func publishLarge(s *site) {
	for _, a := range s.apps {
		a.publish("readings/"+a.name(), 1, largePayload(a))
	}
}

func checkLarge(s *site, a *app) []string {
	return faultIf(s.backEnd.inbox.Count(largePayload(a)) == 0, "loses a large message")
}

// publishTooLarge sends a message that only mosquitto accepts. The apps must get past it, also when
// a later reconnect makes them send it again.
func publishTooLarge(s *site) {
	for _, a := range s.apps {
		a.publish("extra/"+a.name(), 1, strings.Repeat("x", tooLargeSize))
	}
	hold(outageTime)
	s.relay.Cut()
}
