package node_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alecthomas/kong"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers/peerstest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// operatedCluster has the nodes mqtt-0 to mqtt-2. Their consoles have the operator alice and the
// viewer bob.
type operatedCluster struct {
	nodes  [3]*operatedNode
	system *testkit.SystemBroker

	frames sync.Map                      // the text of each frame between the nodes
	lost   atomic.Pointer[regexp.Regexp] // matches the frames that are lost
	denied atomic.Bool                   // RocketMQ refuses all frames
}

type operatedNode struct {
	*simulated
	console string // host and port
}

func startOperatedCluster(t *testing.T, settings ...string) *operatedCluster {
	t.Cleanup(func() { time.Sleep(time.Minute) })
	fake := testkit.StartFakeCluster(t, 1)
	fake.Topics = map[string]int{"fleet": 1, "MQTT_DEFAULT": 1, retainedLog: 1, "MQTT_SYS_TOPIC": 1, "MQTT_SYS_USERS": 1}
	c := &operatedCluster{system: fake.System}
	fake.Brokers[0].Hook = c.intercept

	users, acl := consoleUsersSetting(t), filepath.Join(t.TempDir(), "acl")
	testutil.Must(t, os.WriteFile(acl, []byte("topic readwrite fleet/7/#\n"), 0o600))

	for i := range c.nodes {
		own := []string{
			"NAMESRV_ADDR=" + fake.NameServer.Addr(), fmt.Sprint("localAddress=mqtt-", i), "allowAnonymous=true", "aclFile=" + acl,
			"consoleAddress=0.0.0.0", fmt.Sprint("consolePort=", 9100+i), users,
		}
		c.nodes[i] = &operatedNode{simulate(t, append(own, settings...)...), fmt.Sprint("127.0.0.1:", 9100+i)}
	}
	time.Sleep(3 * time.Second)
	return c
}

// consoleUsersSetting returns the setting that gives a console the users alice and bob.
func consoleUsersSetting(t *testing.T) string {
	hash, err := auth.HashPassword("console-secret", 1)
	testutil.Must(t, err)
	path := filepath.Join(t.TempDir(), "users")
	testutil.Must(t, os.WriteFile(path, fmt.Appendf(nil, "alice:%s:operator\nbob:%[1]s:viewer\n", hash), 0o600))
	return "consoleUsers=" + path
}

func (c *operatedCluster) intercept(r *remotingtest.Request) (handled bool) {
	const searchByTime, sendTopic, unknownKind = 29, "b", 0xff
	switch topic := r.Fields[sendTopic]; {
	case r.Code == searchByTime:
		r.Reply(0, "", map[string]string{"offset": "0"}, nil)
		return true
	case topic == "MQTT_SYS_NODES" && c.denied.Load():
		r.Reply(remoting.CodeNoPermission, "User:u has no permission to access Topic:"+topic, nil, nil)
		return true
	case topic == "MQTT_SYS_NODES":
		text := peerstest.Text(r.Body)
		c.frames.Store(text, true)
		if lost := c.lost.Load(); lost != nil && lost.MatchString(text) {
			r.Body[0] = unknownKind
		}
	}
	return false
}

// hasCarried reports whether a frame has contained a text.
func (c *operatedCluster) hasCarried(text string) bool {
	for frame := range c.frames.Range {
		if strings.Contains(frame.(string), text) {
			return true
		}
	}
	return false
}

// run runs a command as alice, and returns its output, followed by its error or by "<nil>".
func (n *operatedNode) run(line string) string {
	var model struct {
		Clients  ctl.Clients  `cmd:""`
		Sessions ctl.Sessions `cmd:""`
		Explain  ctl.Explain  `cmd:""`
		Messages ctl.Messages `cmd:""`
		Retained ctl.Retained `cmd:""`
		Delayed  ctl.Delayed  `cmd:""`
		Top      ctl.Top      `cmd:""`
		Groups   ctl.Groups   `cmd:""`
		Bridges  ctl.Bridges  `cmd:""`
		Bans     ctl.Bans     `cmd:""`
		Users    ctl.Users    `cmd:""`
		Events   ctl.Events   `cmd:""`
		Trace    ctl.Trace    `cmd:""`
		Topics   ctl.Topics   `cmd:""`
		Storage  ctl.Storage  `cmd:""`
		Settings ctl.Settings `cmd:""`
		Stats    ctl.Stats    `cmd:""`
		Nodes    ctl.Nodes    `cmd:""`
		Status   ctl.Status   `cmd:""`
		LogLevel ctl.LogLevel `cmd:""`
	}
	parsed, parseErr := kong.Must(&model).Parse(strings.Fields(line))
	client, err := apiclient.Remote("http://alice@"+n.console, "", "console-secret")
	if err := cmp.Or(parseErr, err); err != nil {
		return err.Error()
	}
	defer client.Close()
	client.SetDialer(memnet.Dialer(n.t))

	var out strings.Builder
	command := parsed.Selected().Target.Addr().Interface().(ctl.Command)
	err = ctl.Run(n.t.Context(), command, &ctl.Env{API: client, Stdout: &out, Stderr: &out})
	return fmt.Sprint(out.String(), err)
}

// expectOutput runs a command, and matches its output.
func (n *operatedNode) expectOutput(line string, patterns ...string) {
	n.t.Helper()
	n.expectText(n.run(line), patterns...)
}

// expectResponse sends "USER METHOD PATH [BODY]", and matches the status followed by the body.
func (n *operatedNode) expectResponse(request string, patterns ...string) {
	n.t.Helper()
	words := append(strings.Fields(request), "")
	contentType := ""
	if json.Valid([]byte(words[3])) {
		contentType = "application/json"
	}
	n.expectResponseTo(words[0], words[1], words[2], contentType, words[3], patterns...)
}

// expectResponseTo is like expectResponse, for any body.
func (n *operatedNode) expectResponseTo(user, method, path, contentType, content string, patterns ...string) {
	n.t.Helper()
	req, err := http.NewRequestWithContext(n.t.Context(), method, "http://"+n.console+path, strings.NewReader(content))
	testutil.Must(n.t, err)
	req.SetBasicAuth(user, "console-secret")
	if contentType != "" {
		req.Header.Set("Content-Type", contentType)
	}

	client := http.Client{Transport: &http.Transport{DialContext: memnet.Dialer(n.t), DisableKeepAlives: true}}
	resp, err := client.Do(req)
	testutil.Must(n.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	testutil.Must(n.t, err)
	n.expectText(fmt.Sprint(resp.StatusCode, " ", html.UnescapeString(string(body))), patterns...)
}

// expectText matches regular expressions. One that begins with ! must not match.
func (n *operatedNode) expectText(text string, patterns ...string) {
	n.t.Helper()
	for _, p := range patterns {
		if pattern, negated := strings.CutPrefix(p, "!"); regexp.MustCompile(pattern).MatchString(text) == negated {
			n.t.Errorf("want %s in:\n%s", p, text)
		}
	}
}
