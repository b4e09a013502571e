//go:build rocketmq || long

package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// The console's users.
const (
	operatorName    = "alice"
	viewerName      = "victor"
	consolePassword = "console-password"
)

// An operator runs the commands of one program against the console of one node.
type operator struct {
	t                      testing.TB
	program, user, console string
}

func startNamed(t testing.TB, name string, o broker.Options, set ...string) *broker.Broker {
	t.Helper()
	o.Set = slices.Concat(o.Set, set, []string{"localAddress=" + name})
	return broker.Start(t, o)
}

// startWithConsole is like startNamed, and also returns an operator of the node.
func startWithConsole(t testing.TB, name string, o broker.Options, set ...string) (*broker.Broker, operator) {
	t.Helper()
	program, err := broker.Binary()
	testutil.Must(t, err)
	users := filepath.Join(t.TempDir(), "console-users")
	testutil.Must(t, os.WriteFile(users, nil, 0o600))
	for user, role := range map[string]string{operatorName: "operator", viewerName: "viewer"} {
		testutil.Must(t, exec.CommandContext(t.Context(), program, "passwd", "-b", "--role", role, users, user, consolePassword).Run())
	}

	op := operator{t: t, program: program, user: operatorName, console: porttest.Addr(t)}
	console := []string{"consoleUsers=" + users, "consoleAddress=127.0.0.1", broker.ConsoleAt(op.console)}
	return startNamed(t, name, o, slices.Concat(set, console)...), op
}

// outcome is the result of a command.
type outcome struct {
	command, output string
	status          int
	took            time.Duration
}

func (o outcome) String() string {
	return fmt.Sprintf("%q exited with status %d after %v:\n%s", o.command, o.status, o.took.Round(time.Millisecond), o.output)
}

// matches reports whether the command had this exit status, and its output has all patterns.
func (o outcome) matches(status int, patterns ...string) bool {
	return o.status == status && !slices.ContainsFunc(patterns, func(p string) bool { return !regexp.MustCompile(p).MatchString(o.output) })
}

func (op operator) run(command string) outcome {
	op.t.Helper()
	args := append(strings.Fields(command), "--console", "http://"+op.user+"@"+op.console)
	cmd := exec.CommandContext(op.t.Context(), op.program, args...)
	cmd.Env = []string{"ROCKETMQTT_CONSOLE_PASSWORD=" + consolePassword}

	began := time.Now()
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		op.t.Fatal(err)
	}
	return outcome{command: command, output: string(output), status: cmd.ProcessState.ExitCode(), took: time.Since(began)}
}

// require runs a command once. Its outcome must match.
func (op operator) require(command string, status int, patterns ...string) {
	op.t.Helper()
	got := op.run(command)
	if !got.matches(status, patterns...) {
		op.t.Errorf("want status %d and %q", status, patterns)
	}
	op.t.Log(got)
}

// await repeats a command until its outcome matches. On a busy machine, any request to another node
// can miss its deadline.
func (op operator) await(command string, status int, patterns ...string) {
	op.t.Helper()
	var got outcome
	attempts := 0
	testutil.Eventually(op.t, fmt.Sprintf("want status %d and %q", status, patterns), func() bool {
		got = op.run(command)
		attempts++
		return got.matches(status, patterns...)
	}, func() string { return fmt.Sprintf("attempt %d of %v", attempts, got) })
	op.t.Logf("attempt %d of %v", attempts, got)
}

// awaitRunning waits until the operator's node has announcements from the named nodes.
func (op operator) awaitRunning(names ...string) {
	op.t.Helper()
	var rows []string
	for _, name := range names {
		rows = append(rows, name+" .* running")
	}
	op.await("nodes", 0, rows...)
}

// disconnect disconnects a client. If the answer is late, it repeats the command, which may then
// find that the client has gone.
func (op operator) disconnect(id string, c *mqtttest.Client) {
	op.t.Helper()
	wasUnknown := false
	testutil.Eventually(op.t, "the disconnect succeeds", func() bool {
		got := op.run("clients disconnect --yes " + id)
		op.t.Log(got)
		wasUnknown = wasUnknown || got.matches(1, "the outcome is unknown")
		return got.status == 0 || (wasUnknown && got.matches(1, "not connected"))
	})
	if d := mqtttest.Expect[mqtt.Disconnect](c); d.Code != mqtt.AdministrativeAction {
		op.t.Errorf("the client got %+v", d)
	}
}

// stuckCause matches what explain says about a client from connectStuck, at first and later.
const stuckCause = "too many unacknowledged messages|for an acknowledgment from the client"

// connectStuck connects a client that is behind, because it does not acknowledge its first message.
func connectStuck(t testing.TB, node *broker.Broker, id, topic string) *mqtttest.Client {
	t.Helper()
	c := mqtttest.Connect(t, node.TCP, mqtttest.Hello(id, mqtttest.Persistent, func(p *mqtt.Connect) { p.ReceiveMaximum = 1 }))
	c.Subscribe(topic, 1)
	sender := mqtttest.Connect(t, node.TCP, mqtttest.Hello("sender"))
	for range 5 {
		sender.Publish(topic, "open", 1)
	}
	c.ExpectMessage(topic, "open", 1)
	return c
}
