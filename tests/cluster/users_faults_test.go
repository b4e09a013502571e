//go:build long

package cluster

import (
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/relay"
)

// A disconnected node says so, and a deletion there beats a later rotation elsewhere. A paused
// node catches up as well.
func TestUsersOnACutOffNode(t *testing.T) {
	c := rocketmqtest.Shared(t)
	link, o := relay.New(t, c), nodeOptions(c, broker.NoFailover())
	a, b := startUserNode(t, o), startUserNode(t, o)
	o.Namesrv = link.Namesrv
	cut := startUserNode(t, o)
	kept, here, there := a.set("kept"), a.set("deleted-here"), a.set("deleted-there")
	local, remote := cut.connect(here), cut.connect(there)

	link.Cut()
	a.revoke(there)
	testutil.Eventually(t, "the node reports its stale list", func() bool { return cut.hasProblem("UsersStale") })
	cut.require(mqtt.Success, kept)
	_, err := cut.trySet("refused")
	expectError(t, err, "503", "RocketMQ")
	if status, answer := broker.Call(t, cut.console, http.MethodDelete, here.path(), ""); status != http.StatusServiceUnavailable {
		t.Errorf("a deletion that the other nodes lack returned %d %s", status, answer)
	}
	expectRevocation(t, local)
	rotated := a.set(here.Username)
	unaware := b.connect(rotated)

	link.Heal()
	expectRevocation(t, remote)
	expectRevocation(t, unaware)
	for _, n := range []*userNode{a, b, cut} {
		n.await(mqtt.BadUserNameOrPassword, here, there, rotated)
		testutil.Eventually(t, "the problem ends", func() bool { return !n.hasProblem("Users") })
	}

	frozen := b.connect(kept)
	b.Pause()
	cut.revoke(kept)
	again := cut.set(here.Username)
	b.Resume()
	expectRevocation(t, frozen)
	b.await(mqtt.Success, again)
}

func expectError(t testing.TB, err error, texts ...string) {
	t.Helper()
	t.Log(err)
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got the error %v, want one with %q", err, text)
		}
	}
}

// One dataDir is enough to bring the users back, whether its node is running or not. Neither an
// older dataDir nor an older copy of RocketMQ's store undoes a revocation.
func TestUsersOutliveRocketMQ(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{})
	server, o := c.Broker(0), nodeOptions(c, broker.Failover())
	replaceStore := func(change func() error) {
		testutil.Must(t, server.Kill())
		testutil.Must(t, change())
		testutil.Must(t, server.Start())
	}
	survivor, stale := startUserNode(t, o), startUserNode(t, o)
	stolen, old := stale.set("stolen"), stale.set("rotated")
	stale.Stop()
	var backup *rocketmqtest.Snapshot
	replaceStore(func() (err error) { backup, err = server.SnapshotStore(); return err })
	current := survivor.setEventually(old.Username)
	survivor.revoke(stolen)
	check := func(n *userNode) {
		t.Helper()
		n.await(mqtt.Success, current)
		n.await(mqtt.BadUserNameOrPassword, stolen, old)
		survivor.require(mqtt.BadUserNameOrPassword, stolen, old)
		testutil.Eventually(t, "the problems end", func() bool { return !n.hasProblem("Users") && !survivor.hasProblem("Users") })
		n.Stop()
	}

	replaceStore(func() error { return server.RestoreStore(backup) })
	check(startUserNode(t, o))
	replaceStore(server.LoseStore)
	check(startUserNode(t, o))

	survivor.Kill()
	replaceStore(server.LoseStore)
	stale.Start()
	survivor.Start()
	check(stale)
	check(startUserNode(t, o))
}

func (n *userNode) setEventually(name string) credential {
	n.t.Helper()
	var created []credential
	var err error
	testutil.Eventually(n.t, "a change is accepted", func() bool {
		created, err = n.trySet(name)
		return err == nil
	}, func() string { return fmt.Sprint(err) })
	return created[0]
}

// Version 0.4 would ignore a revocation, so users cannot be changed until it is gone.
func TestUsersBeside04(t *testing.T) {
	device := credential{"device", "in-the-file"}
	c, file := rocketmqtest.Shared(t), writePasswordFile(t, device, 101)
	o := nodeOptions(c, broker.Failover(), file, "bindAddress=127.0.0.1")
	previous := o
	previous.Program, previous.NoRace = broker.Released(t, "51a2f37e"), true
	old := &userNode{Broker: broker.Start(t, previous), t: t}
	o.Set = append(slices.Clip(o.Set), "login=file,users")
	current := startUserNode(t, o)
	broker.AwaitSettled(t, old.Broker, current.Broker)
	_, err := current.trySet("early")
	expectError(t, err, "409", "0.4")
	exchangeMessages(old, current, device, "beside04")
	if current.hasProblem("Users") {
		t.Error("there is a problem with users, although there are none")
	}

	old.Kill()
	u := current.setEventually("enrolled")

	old.Start()
	testutil.Eventually(t, "the first heartbeat of 0.4 is noticed", func() bool { return current.hasProblem("UsersNotAccepted") })
	exchangeMessages(old, current, device, "beside04")
	if status, answer := broker.Call(t, current.console, http.MethodDelete, u.path(), ""); status != http.StatusConflict {
		t.Errorf("a deletion after a rollback returned %d %s", status, answer)
	}
	old.Stop()
	old.SetProgram("")
	old.Start()
	old.require(mqtt.Success, u)
	enrollAndRevoke(current, []*userNode{old, current}, "upgraded")
}

func exchangeMessages(a, b *userNode, u credential, topic string) {
	a.t.Helper()
	clients := []*mqtttest.Client{a.connect(u), b.connect(u)}
	for i, c := range clients {
		own := fmt.Sprint(topic, "/", i)
		c.Subscribe(own, 1)
		clients[1-i].Publish(own, "served", 1)
		c.ReceiveMessage(own, "served", 1)
	}
}

// An account that names its topics has no rights on the new one after an upgrade.
func TestUsersTopicIsDenied(t *testing.T) {
	const secret = "12345678"
	c := rocketmqtest.Start(t, rocketmqtest.Options{ACL: &rocketmqtest.ACL{AccessKey: "rocketmqtt", SecretKey: secret}})
	device, stranger := credential{"device", "in-the-file"}, credential{"stranger", "unknown"}
	file := writePasswordFile(t, device, 101)
	account := func(name string, topics ...string) broker.Options {
		rights := map[string][]string{"Group:CID_RMQ_SYS_*": {"Sub", "Get"}, "Cluster:*": {"Get"}}
		for _, topic := range append(topics, "fleet", "MQTT_DEFAULT", "MQTT_SYS_TOPIC", "MQTT_SYS_SESSION", "MQTT_SYS_RETAINED") {
			rights["Topic:"+topic] = []string{"Pub", "Sub", "Get", "Create"}
		}
		testutil.Must(t, c.CreateAccount(rocketmqtest.ACL{AccessKey: name, SecretKey: secret}, rights))
		return nodeOptions(c, broker.NoFailover(), file, "login=file,users", "bindAddress=127.0.0.1",
			"rocketmqAccessKey="+name, "rocketmqSecretKey="+secret)
	}
	denied := account("denied")
	a, b := startUserNode(t, denied), startUserNode(t, denied)
	_, err := a.trySet("refused")
	expectError(t, err, "MQTT_SYS_USERS", "lacks the Get permission")
	exchangeMessages(a, b, device, "fleet")
	for _, n := range []*userNode{a, b} {
		n.require(mqtt.BadUserNameOrPassword, stranger)
		if n.hasProblem("Users") {
			t.Error("there is a problem with users, although there are none")
		}
	}

	// Once there are users, a node that may not read them must not call their passwords wrong.
	u := startUserNode(t, account("allowed", "MQTT_SYS_USERS")).set("enrolled")
	late := startUserNode(t, denied)
	late.require(mqtttest.Closed, u)
	exchangeMessages(a, late, device, "fleet")
	testutil.Eventually(t, "the nodes report it", func() bool { return late.hasProblem("UsersUnavailable") && a.hasProblem("Users") })
}

// Users can be changed while a RocketMQ broker is down or read-only, and outlive its retirement.
func TestUsersOnTwoBrokers(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Brokers: 2})
	leaving, staying, o := c.Broker(0), c.Broker(1), nodeOptions(c, broker.Failover())
	nodes := []*userNode{startUserNode(t, o), startUserNode(t, o)}
	stolen := nodes[0].set("stolen")
	testutil.Must(t, staying.Kill())
	missed := nodes[0].setEventually("missed")
	nodes[1].revoke(stolen)
	testutil.Must(t, staying.Start())

	testutil.Must(t, leaving.SetPermission(t.Context(), 4))
	program, err := broker.Binary()
	testutil.Must(t, err)
	var out []byte
	testutil.Eventually(t, "the broker is safe to stop", func() bool {
		out, err = exec.CommandContext(t.Context(), program, "retire", leaving.Name, "--to", staying.Name,
			"--yes", "--console", "http://"+nodes[0].console).CombinedOutput()
		return err == nil
	}, func() string { return string(out) })
	enrollAndRevoke(nodes[0], nodes, "during")
	testutil.Must(t, leaving.Kill())
	enrollAndRevoke(nodes[1], nodes, "after")
	for _, n := range nodes {
		testutil.Eventually(t, "the problems end", func() bool { return !n.hasProblem("Users") })
		n.Stop()
	}
	fresh := startUserNode(t, o)
	fresh.require(mqtt.Success, missed)
	fresh.require(mqtt.BadUserNameOrPassword, stolen)
}

// RocketMQ's proxy creates no topics, so the first change names the one that the operator must add.
func TestUsersThroughProxy(t *testing.T) {
	h := rocketmqtest.StartHosted(t)
	prefix := h.Provision(t)
	o := nodeOptions(h.Cluster, broker.NoFailover(), append(h.Settings(), "systemTopicPrefix="+prefix)...)
	nodes := []*userNode{startUserNode(t, o), startUserNode(t, o)}
	_, err := nodes[0].trySet("early")
	expectError(t, err, prefix+"USERS")
	h.CreateTopic(t, rocketmqtest.HostedNamespace+"%"+prefix+"USERS", 1)
	nodes[0].setEventually("first")
	fleet := enrollFleet(nodes[1], users.MaxBatch, users.MaxBatch)
	enrollAndRevoke(nodes[1], nodes, "before")

	testutil.Must(t, h.Proxy.Kill())
	testutil.Must(t, h.Proxy.Start())
	nodes[0].setEventually("second")
	enrollAndRevoke(nodes[0], nodes, "after")
	startUserNode(t, o).require(mqtt.Success, fleet[0], fleet[len(fleet)-1])
}
