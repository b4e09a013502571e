package console_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"go.uber.org/goleak"
	"golang.org/x/net/html"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/console"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers/peerstest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// browser is an HTTP client that keeps cookies and follows redirects. It does not run scripts.
type browser struct {
	t      *testing.T
	node   *admintest.Node
	url    string
	access *api.AccessControl
	routes []string
	http.Client
}

// open starts a console. If login is set, its users are the operator alice, the viewer bob and the
// provisioner factory.
func open(t *testing.T, login bool) *browser {
	t.Helper()
	return openWith(t, login, nil)
}

// openWith is like open, and lets change modify the options of the node's Admin.
func openWith(t *testing.T, login bool, change func(*admin.Options)) *browser {
	t.Helper()
	return openNode(t, login, admintest.Options{Admin: change})
}

// clustered makes the node a member of a cluster, whose console has every route.
func clustered(o *admin.Options) { admintest.JoinCluster(o, new(peerstest.Network), 1) }

// openNode is like open for a node with any options.
func openNode(t *testing.T, login bool, o admintest.Options) *browser {
	t.Helper()
	b := &browser{t: t, node: admintest.Start(t, o)}
	var accounts *operator.Accounts
	if login {
		text := ""
		for name, role := range map[string]string{"alice": "operator", "bob": "viewer", "factory": "provisioner"} {
			hash, err := auth.HashPassword(name, 1)
			if err != nil {
				t.Fatal(err)
			}
			text += name + ":" + hash + ":" + role + "\n"
		}
		users, err := operator.ParseUsers([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		accounts = operator.NewAccounts(users)
	}
	log := slog.New(slog.DiscardHandler)
	access := api.NewAccessControl(accounts)
	b.access = access
	server := api.NewServer(access, console.Waiting(func() error { return io.ErrNoProgress }), slog.DiscardHandler)
	c := console.New(console.Options{
		Admin: b.node.Admin(), Access: access, Node: "node-1", Dial: b.node.Pipe, Log: log,
		DescribeKey: func(key string) string { return map[string]string{"mqttPort": "Port for MQTT over TCP."}[key] },
	})
	b.routes = c.Routes()
	server.Use(c)
	addr, err := server.Listen(listen.WithOpener(t.Context(), memnet.Opener(t)), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{DialContext: memnet.Dialer(t)}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		if err := server.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	b.url, b.Client = "http://"+addr.String(), http.Client{Transport: transport, Jar: jar, Timeout: time.Minute}
	return b
}

// read returns the status, the final path after redirects, and the page.
func (b *browser) read(resp *http.Response, err error) (status int, at, page string) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	testutil.Settle(b.t)
	return resp.StatusCode, resp.Request.URL.RequestURI(), string(body)
}

func (b *browser) get(path string) (status int, at, page string) {
	b.t.Helper()
	return b.read(b.Get(b.url + path))
}

func (b *browser) post(path string, form url.Values) (status int, at, page string) {
	b.t.Helper()
	return b.read(b.PostForm(b.url+path, form))
}

// upload posts a form with one file.
func (b *browser) upload(path, content string) (status int, at, page string) {
	b.t.Helper()
	const body = "--x\r\nContent-Disposition: form-data; name=file; filename=users.csv\r\n\r\n%s\r\n--x--\r\n"
	return b.read(b.Post(b.url+path, "multipart/form-data; boundary=x", strings.NewReader(fmt.Sprintf(body, content))))
}

var values = regexp.MustCompile(`value="[^"]*"`)

// Strings that clients control are escaped on every page.
func TestNamesAreEscaped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, false)
		const evil = `"><img src=x onerror=alert(1)>'&` + "\u202e"
		if _, err := b.node.Cluster().StartTrace(t.Context(), admin.AllNodes, "", "#", 0); err != nil {
			t.Fatal(err)
		}
		c := b.node.Connect(evil, func(p *mqtt.Connect) { p.HasUsername, p.Username = true, []byte(evil) })
		c.TrySubscribe(1, evil+"/#", "$share/g/"+evil)
		c.PublishRetained(evil, evil, 1)
		for range 64 {
			c.Publish(evil+"/loud", evil, 1)
		}
		b.node.Connect(evil + "2").MustSend(&mqtt.Disconnect{Code: mqtt.UnspecifiedError, Reason: evil})
		b.node.AwaitEnd(evil + "2")
		ctx := operator.WithCaller(t.Context(), operator.Caller{Name: evil})
		_, err := b.node.Admin().Ban(ctx, admin.NewBan{Kind: "client", Value: evil + "2", Reason: evil, Purge: true})
		testutil.Must(t, err)
		b.addUser(strings.TrimSuffix(evil, "\u202e"))
		b.node.Connect("of-user", asUser(strings.TrimSuffix(evil, "\u202e")))
		q := url.QueryEscape(evil)
		for path, shows := range map[string]bool{
			"/": true, "/clients": true, "/clients?search=" + q: true, "/client?id=" + q: true, "/client?id=" + q + "2": true,
			"/topics": true, "/topics?filter=" + q: true, "/topics?filter=%23": true, "/topics?search=" + q: true,
			"/topics?branch=" + q + "/": true, "/topics?open=" + q + "/": true, "/retained/clear?filter=" + q: true,
			"/activity": true, "/activity?client=" + q: true, "/groups": true, "/settings": false, "/why": false,
			"/bans": true, "/bans/add?client=" + q: true, "/bans/lift?kind=user&value=" + q: true, "/delayed?client=" + q: true,
			"/client/disconnect?id=" + q: true, "/client/delete?id=" + q: true, "/clients?address=" + q: true, "/bridges": false,

			"/client?user=" + q: true, "/activity?user=" + q: true, "/users?state=online": true, "/settings?search=" + q: true,
			"/docs/?search=" + q: true, "/bridges/discard?name=" + q: true, "/connect?user=" + q + "&host=" + q: false,
			"/topics?filter=" + q + "/loud&search=" + q: true, "/users/import": false,

			"/rewind?kind=session&name=" + q: true, "/storage": false, "/groups?name=" + q: true,

			"/follow": true, "/why?client=" + q + "&topic=" + q: true, "/search?search=" + q: true, "/client?id=" + q + "3": true,
			"/no" + url.PathEscape(evil): true, "/login?to=" + q: false, "/try": false,
		} {
			_, _, page := b.get(path)
			shown := values.ReplaceAllString(page, "") // form values must carry the exact name
			if strings.Contains(page, "<img src=x") || strings.Contains(shown, "\u202e") {
				t.Errorf("%s contains the name unescaped", path)
			}
			checkPolicy(t, path, page)
			if shows && !strings.Contains(page, "&lt;img src=x onerror=alert(1)&gt;&#39;&amp;") {
				t.Errorf("%s does not show the escaped name:\n%s", path, page)
			}
		}
	})
}

// checkPolicy fails if a page has inline styles or scripts, which the content security policy would
// block, or refers to another origin.
func checkPolicy(t *testing.T, path, page string) {
	t.Helper()
	document, err := html.Parse(strings.NewReader(page))
	testutil.Must(t, err)
	for n := range document.Descendants() {
		if n.Type == html.ElementNode && (n.Data == "style" || (n.Data == "script" && n.FirstChild != nil)) {
			t.Errorf("%s has an inline %s", path, n.Data)
		}
		for _, a := range n.Attr {
			isLink := a.Key == "href" || a.Key == "src" || a.Key == "action"
			if a.Key == "style" || strings.HasPrefix(a.Key, "on") || (isLink && !localLink.MatchString(a.Val)) {
				t.Errorf("%s has <%s %s=%q>", path, n.Data, a.Key, a.Val)
			}
		}
	}
}

var localLink = regexp.MustCompile(`^(#|/$|/[^/\\])`)

// The console's main actions work: search, publish, clear retained messages, trace, disconnect and
// delete.
func TestActions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, false)
		c := b.node.Connect("pump-7")
		c.TrySubscribe(1, "fleet/7/#")
		if _, at, page := b.get("/search?search=pump-7"); at != "/client?id=pump-7" || !strings.Contains(page, "fleet/7/#") {
			t.Errorf("the search for a client leads to %s", at)
		}
		if _, at, _ := b.get("/search?search=fleet/7/set"); at != "/topics?search=fleet%2F7%2Fset" {
			t.Errorf("the search for a topic leads to %s", at)
		}
		_, _, page := b.post("/publish", url.Values{"topic": {"fleet/7/set"}, "payload": {"on"}, "qos": {"1"}, "retain": {"1"}})
		if !strings.Contains(page, "The message was published.") || !strings.Contains(page, "pump-7") {
			t.Errorf("after publishing:\n%s", page)
		}
		if p := mqtttest.Await[mqtt.Publish](c); string(p.Payload) != "on" {
			t.Errorf("the subscriber received %+v", p)
		}
		wrongCount := url.Values{"filter": {"fleet/#"}, "expect": {"2"}}
		if status, _, page := b.post("/retained/clear", wrongCount); status != http.StatusConflict ||
			!strings.Contains(page, "Found 1, expected 2") {
			t.Errorf("wrong count: %d\n%s", status, page)
		}
		if _, _, page := b.post("/retained/clear", url.Values{"filter": {"fleet/#"}, "expect": {"1"}}); !strings.Contains(page,
			"No retained messages") {
			t.Errorf("after clearing:\n%s", page)
		}
		// a new topic, because the earlier messages may still be in flight
		follow := url.Values{"filter": {"fleet/7/light"}, "client": {"pump-7"}}
		if _, at, page := b.post("/follow", follow); at != "/follow" || !strings.Contains(page, "No matching message has arrived yet.") {
			t.Errorf("after starting the trace, at %s:\n%s", at, page)
		}
		b.post("/publish", url.Values{"topic": {"fleet/7/light"}, "payload": {"off"}, "qos": {"1"}})
		testutil.Eventually(t, "the page shows that the message was sent", func() bool {
			_, _, page := b.get("/follow")
			return strings.Contains(page, ">fleet/7/light</a>") && strings.Contains(page, "<b>sent</b>")
		})
		if _, _, page := b.post("/follow/end", follow); strings.Contains(page, "Until") {
			t.Errorf("the trace is still active:\n%s", page)
		}
		if _, _, page := b.post("/client/disconnect", url.Values{"id": {"pump-7"}}); !strings.Contains(page,
			"The client was disconnected.") {
			t.Errorf("after disconnecting:\n%s", page)
		}
		testutil.Must(t, c.Close()) // or the node would wait for it to read the DISCONNECT
		b.node.AwaitEnd("pump-7")
		if _, at, _ := b.post("/client/delete", url.Values{"id": {"pump-7"}}); at != "/clients?note=deleted" {
			t.Errorf("after deleting: %s", at)
		}
		if _, _, page := b.get("/client?id=pump-7"); !strings.Contains(page, "is not connected and has no session") ||
			!strings.Contains(page, "disconnected by an operator") {
			t.Errorf("the page does not explain why the client is gone:\n%s", page)
		}
	})
}

// After logging in, users reach the page that they asked for. A viewer cannot see payloads or
// perform actions.
func TestLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, true)
		b.node.Connect("pump-7").PublishRetained("a", "secret payload", 1)
		if _, at, page := b.get("/topics?filter=a"); at != "/login?to=%2Ftopics%3Ffilter%3Da" || (strings.Contains(page,
			"node-1 ·") && strings.Contains(page, "secret")) {
			t.Fatalf("without a login: %s", at)
		}
		if status, _, page := b.post("/login", url.Values{"name": {"bob"}, "password": {"x"}}); status != http.StatusUnauthorized ||
			!strings.Contains(page, "Wrong user name or password") {
			t.Errorf("a wrong password: %d\n%s", status, page)
		}
		_, at, page := b.post("/login", url.Values{"name": {"bob"}, "password": {"bob"}, "to": {"/topics?filter=a"}})
		if at != "/topics?filter=a" || strings.Contains(page, "secret payload") || strings.Contains(page, `action="/publish"`) {
			t.Errorf("the viewer's page at %s:\n%s", at, page)
		}
		if status, _, _ := b.post("/publish", url.Values{"topic": {"a"}}); status != http.StatusForbidden {
			t.Errorf("publish by a viewer: %d", status)
		}
		if _, at, _ := b.post("/logout", nil); at != "/login" {
			t.Errorf("after logging out: %s", at)
		}
		if _, at, _ := b.get("/"); !strings.HasPrefix(at, "/login") {
			t.Errorf("the overview after logging out: %s", at)
		}
		for _, to := range []string{"https://example.com/", "//example.com", `/\example.com`, "javascript:alert(1)"} {
			if _, at, _ := b.post("/login", url.Values{"name": {"alice"}, "password": {"alice"}, "to": {to}}); at != "/" {
				t.Errorf("to=%s redirects to %s", to, at)
			}
			b.post("/logout", nil)
		}
	})
}

// The static files create no inline styles or scripts, and do not refer to other origins.
func TestStaticFiles(t *testing.T) {
	wrong := regexp.MustCompile(`(?i)\son\w+=|\sstyle=|<style|<script>|https?://|javascript:`)
	files, err := os.ReadDir("static")
	if err != nil || len(files) == 0 {
		t.Fatal(err)
	}
	for _, f := range files {
		if f.IsDir() { // a vendored library; see TestVendoredFilesArePinned
			continue
		}
		b, err := os.ReadFile("static/" + f.Name())
		testutil.Must(t, err)
		text := strings.ReplaceAll(string(b), `xmlns="http://www.w3.org/2000/svg"`, "")
		if m := wrong.FindString(text); m != "" {
			t.Errorf("%s contains %q", f.Name(), m)
		}
	}
}

// checkPolicy sees only the branches that a test renders, so this checks the source of all pages.
func TestPageSources(t *testing.T) {
	wrong := regexp.MustCompile(`(?i)attr\("on\w+"|(attr|el)\("style\b|el\("script"(\)|, ")|https?://|javascript:`)
	files, err := filepath.Glob("*.go")
	if err != nil || len(files) == 0 {
		t.Fatal(err)
	}
	for _, name := range files {
		b, err := os.ReadFile(name)
		testutil.Must(t, err)
		if m := wrong.Find(b); m != nil && !strings.HasSuffix(name, "_test.go") {
			t.Errorf("%s contains %q", name, m)
		}
		if m := withoutPrefix.Find(b); m != nil && name != "html.go" {
			t.Errorf("%s contains %q, which ignores the path of a proxy; use local", name, m)
		}
	}
}

var withoutPrefix = regexp.MustCompile(`attr\("(href|src|action)"`)

// The test client is an ordinary MQTT client. Only operators can use it, and only from the
// console's own origin.
func TestTestClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, true)
		socket := func(origin string) (*websocket.Conn, error) {
			ws, resp, err := websocket.Dial(t.Context(), b.url+"/mqtt",
				&websocket.DialOptions{HTTPClient: &b.Client, Subprotocols: []string{"mqtt"}, HTTPHeader: http.Header{"Origin": {origin}}})
			if resp != nil && resp.Body != nil {
				_ = resp.Body.Close()
			}
			return ws, err
		}
		b.post("/login", url.Values{"name": {"bob"}, "password": {"bob"}})
		if _, err := socket(b.url); err == nil {
			t.Error("a viewer can open the WebSocket")
		}
		b.post("/logout", nil)
		b.post("/login", url.Values{"name": {"alice"}, "password": {"alice"}})
		if _, err := socket("https://example.com"); err == nil {
			t.Error("another origin can open the WebSocket")
		}
		ws, err := socket(b.url)
		if err != nil {
			t.Fatal(err)
		}
		c := mqtttest.New(t, websocket.NetConn(t.Context(), ws, websocket.MessageBinary), mqtt.V5)
		c.Handshake(mqtttest.Hello("page"))
		if b.node.Sessions().Client("page") == nil {
			t.Error("the test client is not connected to the node")
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		testutil.Eventually(t, "the client has disconnected", func() bool { return b.node.Sessions().Client("page") == nil })

		ws, err = socket(b.url)
		testutil.Must(t, err)
		c = mqtttest.New(t, websocket.NetConn(t.Context(), ws, websocket.MessageBinary), mqtt.V5)
		c.Handshake(mqtttest.Hello("page"))
		b.post("/logout", nil)
		testutil.Eventually(t, "logging out has disconnected the client", func() bool { return b.node.Sessions().Client("page") == nil })
	})
}
