//go:build rocketmq || long

package rocketmq

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// signatureGuide applies the code blocks of the guide, in order, to two nodes.
type signatureGuide struct {
	t        *testing.T
	blocks   [][]string // the whole block, its language and its text
	dir      string     // the configuration directory, where the commands run too
	nodes    [2]*broker.Broker
	consoles [2]string
}

func (g *signatureGuide) nextBlock(language string) string {
	g.t.Helper()
	if len(g.blocks) == 0 || g.blocks[0][1] != language {
		g.t.Fatalf("want a %s block, but the guide continues with %q", language, g.blocks)
	}
	text := g.blocks[0][2]
	g.blocks = g.blocks[1:]
	return text
}

// edit applies the next block to service.conf.
func (g *signatureGuide) edit() {
	g.t.Helper()
	editFile(g.t, filepath.Join(g.dir, "service.conf"), func(text string) string {
		for line := range strings.Lines(g.nextBlock("diff")) {
			line = strings.TrimLeft(line, " ")
			switch {
			case line[0] == '+':
				text += line[1:]
			case strings.Contains(text, "\n"+line[1:]):
				text = strings.Replace(text, "\n"+line[1:], "\n", 1)
			default:
				g.t.Fatalf("the guide removes %q from:\n%s", line, text)
			}
		}
		return text
	})
}

func (g *signatureGuide) reload() {
	g.t.Helper()
	for _, n := range g.nodes {
		n.Reload()
	}
}

func (g *signatureGuide) restart() {
	g.t.Helper()
	for _, n := range g.nodes {
		n.Stop()
		n.Start()
	}
}

// run runs the next block against the first node, until its output has all the wanted devices and
// no others.
func (g *signatureGuide) run(want ...string) {
	g.t.Helper()
	bin, err := broker.Binary()
	testutil.Must(g.t, err)
	script := fmt.Sprintf("rocketmqtt() { %q \"$@\" --data-dir %q --set %s; }\n", bin, g.nodes[0].Dir(), broker.ConsoleAt(g.consoles[0])) +
		strings.ReplaceAll(g.nextBlock("sh"), "DIR", g.dir)
	var out []byte
	testutil.Eventually(g.t, fmt.Sprint("the command lists ", want), func() bool {
		sh := exec.CommandContext(g.t.Context(), "sh", "-ec", script)
		sh.Dir = g.dir
		out, err = sh.CombinedOutput()
		return err == nil && slices.Equal(regexp.MustCompile(`(?m)^dev-\w+`).FindAllString(string(out), -1), want)
	}, func() string { return fmt.Sprint(err, "\n", string(out)) })
}

func asDevice(id, user, password string) *mqtt.Connect {
	p := mqtttest.Hello(id)
	p.CleanStart, p.SessionExpiry = false, 3600
	p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(user), true, []byte(password)
	return p
}

func signedWith(key, id string) *mqtt.Connect { return asDevice(id, "fleet", auth.Password(key, id)) }

// await waits until every node gives a CONNECT the wanted answer.
func (g *signatureGuide) await(want mqtt.ReasonCode, p *mqtt.Connect) {
	g.t.Helper()
	p.CleanStart, p.SessionExpiry = true, 0
	for _, n := range g.nodes {
		testutil.Eventually(g.t, fmt.Sprintf("%s gets %v", p.ClientID, want), func() bool {
			conn, _, err := mqtttest.Open(n.TCP, p)
			if refused, ok := errors.AsType[*mqtttest.RefusedError](err); ok {
				return refused.Code == want
			}
			return err == nil && conn.Close() == nil && want == mqtt.Success
		}, n.Log)
	}
}

// A device sleeps through the whole guide, and then gets its QoS 0 commands with its own password.
func TestSignatureGuide(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../docs/migrate/signatures.md")
	testutil.Must(t, err)
	g := &signatureGuide{t: t, dir: t.TempDir()}
	g.blocks = regexp.MustCompile("(?s)```(\\w+)\n(.*?\n) *```").FindAllStringSubmatch(string(text), -1)
	for name, text := range map[string]string{
		"service.conf": "aclFile=acl\nusername=fleet\nsecretKey=OLD\n",
		"acl":          "pattern read signguide/%c\npattern write signguide/#\n",
		"ids.txt":      "dev-asleep\ndev-updated\ndev-probe\n",
	} {
		testutil.Must(t, os.WriteFile(filepath.Join(g.dir, name), []byte(text), 0o600))
	}
	g.edit()
	cluster := rocketmqtest.Shared(t)
	for i := range g.nodes {
		g.consoles[i] = porttest.Addr(t)
		g.nodes[i] = broker.Start(t, broker.Options{
			Cluster: cluster, Timers: broker.NoFailover(), Flags: []string{"--conf", g.dir},
			Set: []string{"bindAddress=127.0.0.1", broker.ConsoleAt(g.consoles[i])},
		})
	}
	a, b := g.nodes[0].TCP, g.nodes[1].TCP
	asleep := mqtttest.Connect(t, b, signedWith("OLD", "dev-asleep"))
	asleep.Subscribe("signguide/dev-asleep", 1)

	g.edit()
	g.reload()
	g.await(mqtt.Success, signedWith("NEW", "dev-probe"))
	updated := mqtttest.Connect(t, b, signedWith("NEW", "dev-updated"))
	g.run("dev-asleep")

	g.edit()
	g.reload()
	if d := mqtttest.Expect[mqtt.Disconnect](asleep); d.Code != mqtt.NotAuthorized {
		t.Errorf("a device with the removed key got %+v", d)
	}
	g.await(mqtt.BadUserNameOrPassword, signedWith("OLD", "dev-probe"))
	updated.Publish("signguide/dev-asleep", "first", 0)
	updated.Publish("signguide/stored", "", 1)

	g.edit()
	g.restart()
	g.run()
	passwords, err := os.ReadFile(filepath.Join(g.dir, "passwords.tsv"))
	testutil.Must(t, err)
	asUser := func(id string) *mqtt.Connect {
		return asDevice(id, id, string(regexp.MustCompile(id + `\t(.*)`).FindSubmatch(passwords)[1]))
	}
	g.await(mqtt.Success, asUser("dev-probe"))
	mqtttest.Connect(t, b, asUser("dev-updated"))
	g.run("dev-asleep")

	g.edit()
	g.restart()
	g.await(mqtt.BadUserNameOrPassword, signedWith("NEW", "dev-probe"))
	impostor := asUser("dev-probe")
	impostor.ClientID = []byte("dev-unused")
	g.await(mqtt.ClientIDNotValid, impostor)
	updated = mqtttest.Connect(t, a, asUser("dev-updated"))
	updated.Publish("signguide/dev-asleep", "second", 0)
	updated.Publish("signguide/stored", "", 1)
	asleep = mqtttest.Connect(t, b, asUser("dev-asleep"))
	asleep.ExpectMessage("signguide/dev-asleep", "first", 0)
	asleep.ExpectMessage("signguide/dev-asleep", "second", 0)

	// The nodes of this test override the address.
	final, _, err := config.Load(config.Options{ConfDir: g.dir, DataDir: t.TempDir()})
	testutil.Must(t, err)
	if !final.AcceptsRemoteClients() || len(g.blocks) > 0 {
		t.Errorf("the guide ends on the address %q, with the untested blocks %q", final.Listeners.BindAddress, g.blocks)
	}
}
