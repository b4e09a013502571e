//go:build long

package cluster

import (
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// An operator follows docs/rocketmq/brokers.md while a fleet is running.
func TestRetirement(t *testing.T) {
	previous := broker.Released(t, "51a2f37e")
	s := startSite(t, testutil.Scale(t, 12))
	from, to := s.cluster.Broker(1), s.cluster.Broker(0)
	options := func(program string, set ...string) broker.Options {
		o := willOptions(s.cluster, broker.Failover(), append(set, "maxSessionExpiry=1d")...)
		o.Program, o.NoRace, o.Exporter = program, true, true
		return o
	}
	console := porttest.Addr(t)
	commander := broker.Start(t, options("", broker.ConsoleAt(console)))
	run := func(status int, want string, args ...string) string {
		t.Helper()
		program, err := broker.Binary()
		testutil.Must(t, err)
		cmd := exec.CommandContext(t.Context(), program, append(args, "--yes", "--console", "http://"+console)...)
		out, err := cmd.CombinedOutput()
		t.Logf("%s", out)
		if cmd.ProcessState.ExitCode() != status || !strings.Contains(string(out), want) {
			t.Fatalf("%q: %v, want status %d and %q", args, err, status, want)
		}
		return string(out)
	}
	command := []string{"retire", from.Name, "--to", to.Name}

	old := broker.Start(t, options(previous))
	run(1, "version 0.4 or earlier is running", command...)
	old.Stop()

	sleeper := mqtttest.Connect(t, commander.TCP, mqtttest.Hello("sleeper", mqtttest.Persistent))
	sleeper.Subscribe("up/#", 1)
	sleeper.Disconnect()
	refusals := s.countRefusals()
	s.survive("a broker is retired", func() {
		out := run(1, "still takes messages", command...)
		if log := broker.ExpectRefusal(t, options(previous)); !strings.Contains(log, "cannot upgrade the session log") {
			t.Errorf("version 0.4 ended for another reason:\n%s", log)
		}
		remedy := regexp.MustCompile(`mqadmin (\w+) -n NAMESRV (.*)`).FindStringSubmatch(out)
		testutil.Must(t, s.cluster.Admin(t.Context(), remedy[1], strings.Fields(remedy[2])...))
		run(1, `session "sleeper": undelivered messages`, command...)
		run(0, "continues from", "rewind", "session", "sleeper", "now")
		run(0, "broker-b is safe to stop", command...)
		testutil.Must(t, from.Stop())
		s.awaitProgress("without the broker", 10)
	})
	if n := s.countRefusals() - refusals; n > 0 {
		t.Errorf("%d CONNECTs or publishes were refused", n)
	}
	broker.ExpectRefusal(t, options(previous))

	commander.Stop()

	fresh := broker.Start(t, options("", broker.ConsoleAt(console)))
	s.awaitNone("wrong retained messages on a new node", func() []string { return s.auditRetained(fresh) })
	for _, r := range s.roamers {
		broker.MustCall(t, console, http.MethodGet, "/client?id="+r.id, "")
	}
	s.requireFullService()
	for _, n := range append(s.nodes, fresh) {
		for _, alarm := range []string{"declared dead", "are lost", "not responding", "no longer registered", "no usable snapshot"} {
			if strings.Contains(n.Log(), alarm) {
				t.Errorf("a node has logged %q:\n%s", alarm, n.Log())
			}
		}
	}
}
