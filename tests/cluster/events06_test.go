//go:build long

package cluster

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// awaitPage repeats a request to the console until the page has all patterns.
func (op operator) awaitPage(path string, patterns ...string) {
	op.t.Helper()
	got := outcome{command: path}
	testutil.Eventually(op.t, "the page is as expected", func() bool {
		resp, err := http.Get("http://" + op.user + ":" + consolePassword + "@" + op.console + path)
		testutil.Must(op.t, err)
		defer resp.Body.Close()
		page, err := io.ReadAll(resp.Body)
		testutil.Must(op.t, err)
		got.status, got.output = resp.StatusCode, string(page)
		return got.matches(http.StatusOK, patterns...)
	}, func() string { return fmt.Sprint(got) })
}

// Each version shows and explains what the other one has recorded.
func TestEventsBeside06(t *testing.T) {
	o := nodeOptions(rocketmqtest.Shared(t), broker.NoFailover(), "login=users")
	current, currentOp := startWithConsole(t, "current", o)
	o.Program, o.NoRace = broker.Released(t, "5fe25d37"), true
	old, oldOp := startWithConsole(t, "old", o)
	oldOp.program = o.Program
	currentOp.awaitRunning("old")
	oldOp.awaitRunning("current")

	for name, c := range map[string]struct {
		node           *broker.Broker
		writer, reader operator
	}{"old": {old, oldOp, currentOp}, "current": {current, currentOp, oldOp}} {
		user, banned := name+"-user", name+"-banned"
		c.writer.require("users add "+user, 0)
		c.writer.require("bans add --reason stolen --yes client "+banned, 0)
		for id, want := range map[string]mqtt.ReasonCode{user: mqtt.BadUserNameOrPassword, banned: mqtt.Banned} {
			_, _, err := mqtttest.Open(c.node.TCP, mqtttest.Hello(id, func(p *mqtt.Connect) {
				p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(id), true, []byte("wrong")
			}))
			if !mqtttest.IsRefused(err, want) {
				t.Fatalf("%s: got %v, want %v", id, err, want)
			}
		}

		c.reader.await("events", 0, "add user .* "+user+"; done", "ban=client "+banned+" note=stolen; the client is banned; 0x8A Banned")
		c.reader.await("explain --client "+user, 1, "refused .* on node "+regexp.QuoteMeta(name)+".*wrong user name or password")
		// The button depends on the reason code.
		c.reader.awaitPage("/client?user="+user, "Add user", "Set a new password…")
		c.reader.awaitPage("/client?id="+banned, "is banned until", "stolen")
	}
}
