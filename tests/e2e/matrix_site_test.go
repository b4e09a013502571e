//go:build linux && long

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/clientrelay"
)

// site is one broker with all apps and their back end, on which one event takes place.
type site struct {
	t     *testing.T
	event *event
	files string // the directory of the password file and the ACL file

	broker   *broker.Broker        // to which the apps connect
	peer     *broker.Broker        // a second node, or nil if the broker is not on RocketMQ
	rocketmq *rocketmqtest.Cluster // nil in the same case
	relay    *clientrelay.Relay    // nil unless the event asks for it
	backEnd  *backEnd
	apps     []*app

	firstRound int64 // from which all apps should have their subscriptions
}

// starting lets one site at a time start its apps, which takes seconds of CPU time.
var starting sync.Mutex

func startSite(t *testing.T, kind broker.Kind, e *event, kinds []appKind) *site {
	s := &site{t: t, event: e, files: t.TempDir()}
	s.writePasswords("secret")
	s.writeACL(e.forbidden)
	s.startBroker(kind)
	if e.relayed || e.identifiers {
		s.relay = clientrelay.New(t, s.broker.TCP)
	}
	if e.identifiers {
		s.relay.NumberSubscriptions()
	}
	for _, k := range kinds {
		s.apps = append(s.apps, newApp(k))
	}
	s.backEnd = startBackEnd(t, cmp.Or(s.peer, s.broker).TCP, e.qos())

	s.startApps("")
	s.backEnd.startRounds(t, s.apps)
	return s
}

func (s *site) startBroker(kind broker.Kind) {
	passwords, acl := filepath.Join(s.files, "passwords"), filepath.Join(s.files, "acl")
	o := broker.Options{
		Kind: kind,
		// Several brokers and their apps share the CPU, and a burst has to outrun the disk.
		NoRace:      true,
		AllowErrors: s.event.smallDisk || s.event.onRocketMQ,
		Set:         []string{"bindAddress=127.0.0.1", "passwordFile=" + passwords, "aclFile=" + acl},
		// Without any limit on its queues, Debian's mosquitto disconnects at each denied publish.
		Conf: []string{"password_file " + passwords, "acl_file " + acl, "max_queued_messages 100000"},
	}
	if limit := s.event.maxConn; limit > 0 {
		o.Set = append(o.Set, fmt.Sprint("maxConn=", limit))
		o.ListenerConf = []string{fmt.Sprint("max_connections ", limit)}
	}
	if limit := s.event.maxPacket; limit > 0 {
		o.Set = append(o.Set, fmt.Sprint("maxPacketSizeInByte=", limit))
	}
	if s.event.smallDisk {
		o.Dir = mountSmallDisk(s.t)
	}
	if !s.event.onRocketMQ || kind == broker.Mosquitto {
		s.broker = broker.Start(s.t, o)
		return
	}

	s.rocketmq = rocketmqtest.Start(s.t, rocketmqtest.Options{})
	o.Cluster, o.Timers = s.rocketmq, broker.Failover()
	o.Set = append(o.Set, "enableMetaModule=true", "localAddress=first")
	s.broker = broker.Start(s.t, o)
	s.peer = s.broker.StartSibling(s.t, "localAddress=second")
	broker.AwaitSettled(s.t, s.broker, s.peer)
}

func (s *site) isMosquitto() bool { return s.broker.Kind() == broker.Mosquitto }

func (s *site) appAddr() string {
	if s.relay != nil {
		return s.relay.Addr
	}
	return s.broker.TCP
}

// startApps starts the apps, and gives them time to connect. Whether they do is judged later.
func (s *site) startApps(idSuffix string) {
	starting.Lock()
	defer starting.Unlock()
	for _, a := range s.apps {
		a.start(s.t, a.name()+idSuffix, s.appAddr(), s.event)
	}
	isStarting := func(a *app) bool { return a.is(appStarting) }
	testutil.Within(outageTime, func() bool { return !slices.ContainsFunc(s.apps, isStarting) })
}

// replaceApps kills the apps, and starts them again with other client IDs.
func (s *site) replaceApps() {
	for _, a := range s.apps {
		a.kill()
	}
	s.startApps("-new")
}

// otherUsers fill a connection limit, of which one user would only get its share.
const otherUsers = 10

// writePasswords gives the apps' user this password, under a new salt.
func (s *site) writePasswords(password string) {
	s.replaceFile("passwords", func(path string) {
		runTool(s.t, "mosquitto_passwd", "-c", "-b", path, "backend", "secret")
		runTool(s.t, "mosquitto_passwd", "-b", path, "app", password)
		for i := range min(otherUsers, s.event.maxConn) {
			runTool(s.t, "mosquitto_passwd", "-b", path, fmt.Sprint("other-", i), "secret")
		}
	})
}

// writeACL gives the apps all their first-level topics, except for the forbidden ones.
func (s *site) writeACL(forbidden []string) {
	var acl strings.Builder
	acl.WriteString("user backend\ntopic #\n\nuser app\n")
	for _, level := range appTopics() {
		if !slices.Contains(forbidden, level) {
			fmt.Fprintf(&acl, "topic %s/#\n", level)
		}
	}
	s.replaceFile("acl", func(path string) { testutil.Must(s.t, os.WriteFile(path, []byte(acl.String()), 0o600)) })
}

// appTopics returns the first-level topics that the apps use.
func appTopics() []string { return []string{"status", "readings", "commands", "bulk", "extra"} }

// replaceFile keeps the broker from reading a file that is only partly written.
func (s *site) replaceFile(name string, write func(path string)) {
	path := filepath.Join(s.files, name)
	write(path + ".new")
	testutil.Must(s.t, os.Rename(path+".new", path))
}
