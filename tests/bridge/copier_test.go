package bridge_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	copyingGuide = "guides/copying.md"
	// The guide's rule copies the topics below source to target.
	source, target = "devices/pump-7/", "plant/pump/"
)

// quote returns the group of the first match of a regular expression in a page of the manual.
func quote(t *testing.T, page, expression string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../docs", page))
	testutil.Must(t, err)
	match := regexp.MustCompile(expression).FindSubmatch(text)
	if match == nil {
		t.Fatalf("%s has nothing that matches %s", page, expression)
	}
	return string(match[1])
}

func guideBlock(t *testing.T, language string) string {
	t.Helper()
	return quote(t, copyingGuide, "(?s)```"+language+"\n(.*?)```")
}

// copier is a broker with the files of rocketmqtt init, on which a test follows the guide. The
// bridge and the guide's commands use TLS, and the test's own clients use a plain port.
type copier struct {
	*broker.Broker
	t                       *testing.T
	options                 broker.Options
	conf, tlsPort, password string
}

func startCopier(t *testing.T, o broker.Options) *copier {
	c := &copier{t: t, options: o, conf: t.TempDir(), tlsPort: porttest.Port(t)}
	var printed struct{ Password string }
	testutil.Must(t, json.Unmarshal([]byte(c.run("rocketmqtt init --json")), &printed))
	c.password = printed.Password
	c.set("mqttTlsPort="+c.tlsPort, "mqttWssPort=off", "exporterPort=off")
	c.set("consolePort=off", "consoleUsers", "consoleCertFile", "consoleKeyFile")
	c.set(o.Settings()...)
	c.startNode()
	return c
}

// startNode starts a broker with a new data directory.
func (c *copier) startNode() {
	o := c.options
	o.Kind, o.Dir, o.Flags = broker.Rocketmqtt, c.t.TempDir(), []string{"--conf", c.conf}
	c.set("dataDir=" + o.Dir)
	c.Broker = broker.Start(c.t, o)
}

// try runs shell commands of the manual with this broker's directory and port, and returns their
// output, including that on standard error.
func (c *copier) try(script string) (string, error) {
	bin, err := broker.Binary()
	testutil.Must(c.t, err)
	shorthands := quote(c.t, "start/secure.md", "(?s)shorthands -->\n```sh\n(.*?)```")
	script = `sudo() { "$@"; }; rocketmqtt() { "$BINARY" "$@"; }; ` + shorthands + script
	script = strings.NewReplacer("/etc/rocketmqtt", c.conf, "-h localhost", "-h localhost -p "+c.tlsPort).Replace(script)

	cmd := exec.CommandContext(c.t.Context(), "bash", "-ec", script)
	cmd.Dir, cmd.Env = c.conf, []string{"PATH=" + os.Getenv("PATH"), "BINARY=" + bin, "ROCKETMQTT_CONF=" + c.conf, "PASSWORD=" + c.password}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// run is like try, but the commands must succeed.
func (c *copier) run(script string) string {
	c.t.Helper()
	out, err := c.try(script)
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// set puts lines into service.conf, in place of those with the same keys. A line without a value
// only removes its key.
func (c *copier) set(lines ...string) {
	path := filepath.Join(c.conf, "service.conf")
	text, err := os.ReadFile(path)
	testutil.Must(c.t, err)
	for _, line := range lines {
		key, _, hasValue := strings.Cut(line, "=")
		text = regexp.MustCompile(`(?m)^`+regexp.QuoteMeta(key)+`=.*\n`).ReplaceAll(text, nil)
		if hasValue {
			text = fmt.Appendln(text, line)
		}
	}
	testutil.Must(c.t, os.WriteFile(path, text, 0o600))
}

// settings returns the guide's keys for a bridge with the given name.
func (c *copier) settings(name string) []string {
	block := strings.NewReplacer("bridge.copy.", "bridge."+name+".", ":8883", ":"+c.tlsPort).Replace(guideBlock(c.t, "properties"))
	return strings.Split(strings.TrimSpace(block), "\n")
}

// follow follows the guide up to its reload.
func (c *copier) follow() {
	c.run(guideBlock(c.t, "sh"))
	c.set(c.settings("copy")...)
	c.reload()
}

// allow adds a line for the guide's user to the ACL file. It is certain to apply after a reload.
func (c *copier) allow(line string) { c.run("echo '" + line + "' >>acl") }

func (c *copier) setRules(name, rules string) {
	c.set(append(c.settings(name), "bridge."+name+".topics="+rules)...)
}

func (c *copier) remove(name string) {
	for _, line := range c.settings(name) {
		key, _, _ := strings.Cut(line, "=")
		c.set(key)
	}
}

// reload waits until the broker has applied its files, and its bridges are connected.
func (c *copier) reload() {
	c.t.Helper()
	last := func() string {
		all := regexp.MustCompile(`time=\S+ level=INFO msg="configuration reloaded"`).FindAllString(c.Log(), -1)
		return strings.Join(all[max(len(all)-1, 0):], "")
	}
	before := last()
	c.Reload()
	testutil.Eventually(c.t, "the broker has reloaded", func() bool { return last() != before && last() != "" }, c.Log)
	c.awaitConnected()
}

func (c *copier) awaitConnected() {
	c.t.Helper()
	c.awaitBridges("connected", func(b admin.Bridge) bool { return b.State == "connected" })
}

func (c *copier) bridges() (all []admin.Bridge) {
	testutil.Must(c.t, json.Unmarshal([]byte(c.run("rocketmqtt bridges --json 2>/dev/null")), &all))
	return all
}

func (c *copier) awaitBridges(what string, ok func(admin.Bridge) bool) {
	c.t.Helper()
	testutil.Eventually(c.t, "the bridges are "+what, func() bool {
		for _, b := range c.bridges() {
			if !ok(b) {
				return false
			}
		}
		return true
	}, func() string { return fmt.Sprintf("%+v", c.bridges()) })
}

func (c *copier) awaitOutput(script, want string) {
	c.t.Helper()
	var out string
	testutil.Eventually(c.t, script+" prints "+want, func() bool {
		out, _ = c.try(script) // status fails if it reports a problem
		return strings.Contains(out, want)
	}, func() string { return out })
}

// asApp is a mqtttest.Option.
func (c *copier) asApp(p *mqtt.Connect) {
	p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte("app"), true, []byte(c.password)
}

// client connects as app, and subscribes to the filters with Retain As Published.
func (c *copier) client(id string, filters ...string) *mqtttest.Client {
	client := mqtttest.Connect(c.t, c.TCP, mqtttest.Hello(id, c.asApp))
	for _, filter := range filters {
		client.Subscribe(filter, 2, func(p *mqtt.Subscribe) { p.Filters[0].RetainAsPublished = true })
	}
	return client
}
