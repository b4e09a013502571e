//go:build long && linux

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	// balancerHost stands for mqtt.example.com. The certificate has it only because of --host.
	balancerHost = "127.0.0.4"
	// balancerSource is the address from which Linux connects to the other loopback addresses.
	balancerSource = "127.0.0.1"
	clientHost     = "127.0.0.9"

	// packagedDefaults precedes the manual's text, as the section in Debian's haproxy.cfg does. Its
	// timeouts are shortened from 50 s, so that they would end the test's idle connections.
	packagedDefaults = "defaults\n mode http\n timeout client 1s\n timeout server 1s\n"
)

// balancedCluster is the two nodes and the HAProxy of docs/rocketmq/cluster.md, on loopback.
type balancedCluster struct {
	t     *testing.T
	nodes [2]*guideHost
	ports map[string]string // by the port in the manual
	local *strings.Replacer

	password, consolePassword string
	tls                       *tls.Config
	haproxyLog                *testutil.LogBuffer
}

// initBalancedCluster runs init on the first node.
func initBalancedCluster(t *testing.T) *balancedCluster {
	c := &balancedCluster{t: t, ports: map[string]string{}}
	c.nodes = [2]*guideHost{newGuideHost(t, "127.0.0.2"), newGuideHost(t, "127.0.0.3")}
	pairs := []string{
		"namesrv:9876", rocketmqtest.Start(t, rocketmqtest.Options{}).Namesrv(), "scp ", "cp ", "mqtt-2:\n", c.nodes[1].home + "/\n",
		"mqtt-1", c.nodes[0].address, "mqtt-2", c.nodes[1].address, "mqtt.example.com", balancerHost,
		"bind ", "bind " + balancerHost, "192.0.2.10", balancerSource, "exporterAddress=*", "exporterAddress=" + c.nodes[0].address,
	}
	for key, usual := range map[string]string{"MQTT_TLS": "8883", "MQTT_WSS": "8884", "EXPORTER": "9090", "CONSOLE": "9091"} {
		c.ports[usual] = porttest.Port(t)
		pairs = append(pairs, usual, c.ports[usual])
		for _, n := range c.nodes {
			n.env = append(n.env, "ROCKETMQTT_"+key+"_PORT="+c.ports[usual])
		}
	}
	for _, n := range c.nodes {
		n.env = append(n.env, "ROCKETMQTT_CONSOLE_ADDRESS="+n.address, "ROCKETMQTT_LOCAL_ADDRESS="+n.address)
	}
	c.local = strings.NewReplacer(pairs...)

	passwords := regexp.MustCompile(`Password +(\S+)`).FindAllStringSubmatch(c.nodes[0].run(c.block("new")), -1)
	c.password, c.consolePassword = passwords[0][1], passwords[1][1]
	ca, err := os.ReadFile(c.nodes[0].home + "/mqtt-cluster/ca.crt")
	testutil.Must(t, err)
	c.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	c.tls.RootCAs.AppendCertsFromPEM(ca)
	return c
}

func (c *balancedCluster) block(marker string) string {
	return c.local.Replace(markedBlock(c.t, "docs/rocketmq/cluster.md", marker) + "\n")
}

// uncomment puts a line, without its #, in the place of its key's comment in the service.conf of a
// host.
func (h *guideHost) uncomment(line string) {
	line = strings.TrimPrefix(line, "#")
	key, _, _ := strings.Cut(line, "=")
	h.run(fmt.Sprintf("sed -i 's/^#%s=.*/%s/' mqtt-cluster/service.conf; grep -x %[2]s mqtt-cluster/service.conf", key, line))
}

// launch is like start, but for any program, and keeps reading its log.
func (h *guideHost) launch(command string) (log *testutil.LogBuffer, stop func()) {
	log = new(testutil.LogBuffer)
	cmd := h.shell("PATH=$PATH:/usr/sbin; exec " + command)
	cmd.Stderr = log
	testutil.Must(h.t, cmd.Start())
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have failed to start
		_ = cmd.Wait()
		if h.t.Failed() {
			h.t.Logf("$ %s\n%s", command, log)
		}
	})
	h.t.Cleanup(stop)
	return log, stop
}

func awaitLine(t *testing.T, log *testutil.LogBuffer, texts ...string) {
	t.Helper()
	testutil.Eventually(t, fmt.Sprintf("a line has %q", texts), func() bool { return log.HasLine(texts...) }, log.String)
}

func (c *balancedCluster) serve(n *guideHost) (log *testutil.LogBuffer, stop func()) {
	log, stop = n.launch(c.block("serve"))
	awaitLine(c.t, log, "msg=ready")
	return log, stop
}

func (c *balancedCluster) startHAProxy() (stop func()) {
	n := c.nodes[0]
	n.write(n.home+"/haproxy.cfg", packagedDefaults+c.block("haproxy"))
	n.run("PATH=$PATH:/usr/sbin haproxy -c -f haproxy.cfg", "!WARNING")
	c.haproxyLog, stop = n.launch("haproxy -db -n 100 -f haproxy.cfg")
	testutil.Eventually(c.t, "HAProxy serves the console", func() bool {
		_, err := c.openBrowser(clientHost).request("/login", nil)
		return err == nil
	}, c.haproxyLog.String)
	return stop
}

// dial opens a connection through the balancer, and verifies the certificate.
func (c *balancedCluster) dial(port string) (net.Conn, error) {
	return client.Open(c.t.Context(), &client.Options{
		Addr: balancerHost + ":" + c.ports[port], TLS: c.tls, LocalAddr: &net.TCPAddr{IP: net.ParseIP(clientHost)},
		WebSocket: map[string]string{"8884": "/mqtt"}[port],
	})
}

// logIn connects as the user app, with a persistent session and the longest keep-alive.
func (c *balancedCluster) logIn(nc net.Conn, id string) (device *mqtttest.Client, sessionPresent bool) {
	hello := mqtttest.Hello(id, mqtttest.Persistent)
	hello.HasUsername, hello.Username, hello.HasPassword, hello.Password = true, []byte("app"), true, []byte(c.password)
	hello.KeepAlive = math.MaxUint16
	device = mqtttest.New(c.t, nc, mqtt.V5)
	return device, device.Handshake(hello).SessionPresent
}

func (c *balancedCluster) connect(port, id string) (device *mqtttest.Client, sessionPresent bool) {
	nc, err := c.dial(port)
	testutil.Must(c.t, err)
	return c.logIn(nc, id)
}

// browser makes a new connection for each request, so that only the balancer keeps it on one node.
type browser struct {
	*http.Client
	c      *balancedCluster
	origin string
}

func (c *balancedCluster) openBrowser(from string) *browser {
	jar, err := cookiejar.New(nil)
	testutil.Must(c.t, err)
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	transport := &http.Transport{TLSClientConfig: c.tls, DialContext: dialer.DialContext, DisableKeepAlives: true}
	return &browser{&http.Client{Jar: jar, Transport: transport}, c, "https://" + balancerHost + ":" + c.ports["9091"]}
}

// request gets a page, or submits a form if there is one, and follows redirects.
func (b *browser) request(path string, form url.Values) (page string, err error) {
	ctx, cancel := context.WithTimeout(b.c.t.Context(), testutil.Timeout)
	defer cancel()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(ctx, method, b.origin+path, strings.NewReader(form.Encode()))
	testutil.Must(b.c.t, err)
	req.Header.Set("Origin", b.origin)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")

	resp, err := b.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK || (path != "/login" && resp.Request.URL.Path == "/login") {
		return "", fmt.Errorf("%s led to %s, with %s: %s", path, resp.Request.URL, resp.Status, body)
	}
	return string(body), err
}

func (b *browser) mustRequest(path string, form url.Values) string {
	b.c.t.Helper()
	page, err := b.request(path, form)
	testutil.Must(b.c.t, err)
	return page
}

func (b *browser) logIn() {
	b.mustRequest("/login", url.Values{"name": {"admin"}, "password": {b.c.consolePassword}})
	b.mustRequest("/clients", nil)
}

// openTestClient opens the WebSocket of the console's test client.
func (b *browser) openTestClient() net.Conn {
	ws, _, err := websocket.Dial(b.c.t.Context(), b.origin+"/mqtt", &websocket.DialOptions{ //nolint:bodyclose // ws owns the body
		HTTPClient: b.Client, HTTPHeader: http.Header{"Origin": {b.origin}}, Subprotocols: []string{"mqtt"},
	})
	testutil.Must(b.c.t, err)
	return websocket.NetConn(b.c.t.Context(), ws, websocket.MessageBinary)
}

// expectHintAboutProxyHeader checks the manual's symptom of a missing proxyProtocolTrustedIPs.
func (c *balancedCluster) expectHintAboutProxyHeader() {
	// A node logs a repeated reason only once, so each listener gets a new node.
	for port, listener := range map[string]string{"8883": "tls", "8884": "wss"} {
		log, stopNode := c.serve(c.nodes[0])
		stopHAProxy := c.startHAProxy()
		if _, err := c.dial(port); err == nil {
			c.t.Errorf("port %s has accepted a PROXY header from an unknown address", port)
		}
		awaitLine(c.t, log, "unexpected PROXY header", "address="+balancerSource+":", "listener="+listener, "proxyProtocolTrustedIPs")
		stopHAProxy()
		stopNode()
	}
}

// expectLongTimeouts checks what would take too long to try: that HAProxy outwaits any keep-alive.
func (c *balancedCluster) expectLongTimeouts() {
	const longestSilence = math.MaxUint16 * time.Second * 3 / 2 // [MQTT-3.1.2-22]
	for _, side := range []string{"client", "server"} {
		_, rest, _ := strings.Cut(c.block("haproxy"), "timeout "+side+" ")
		value, _, _ := strings.Cut(rest, "\n")
		if timeout, err := time.ParseDuration(value); err != nil || timeout < longestSilence {
			c.t.Errorf("timeout %s is %q, want at least %v", side, value, longestSilence)
		}
	}
}

// The commands and the HAProxy configuration come from the manual, with other names and ports.
func TestClusterBehindHAProxy(t *testing.T) {
	c := initBalancedCluster(t)
	first, second := c.nodes[0], c.nodes[1]
	c.expectLongTimeouts()

	exporter, trust, _ := strings.Cut(strings.TrimSpace(c.block("trust")), "\n")
	first.uncomment(exporter)
	c.expectHintAboutProxyHeader()
	first.uncomment(trust)

	first.run(c.block("copy"))
	second.env = append(second.env, "ROCKETMQTT_EXPORTER_ADDRESS="+second.address)
	_, stopFirst := c.serve(first)
	c.serve(second)
	for _, n := range c.nodes {
		n.run(c.block("check"), "running", "!does not list")
	}
	c.startHAProxy()

	// With leastconn, each node gets one of the two devices.
	devices := map[string]*mqtttest.Client{}
	for _, port := range []string{"8883", "8884"} {
		devices[port], _ = c.connect(port, "device-"+port)
		devices[port].Subscribe("hello", 1)
	}
	var portOn [2]string
	for i, n := range c.nodes {
		online := n.run("rocketmqtt clients list --conf mqtt-cluster --state online", clientHost+":")
		found := regexp.MustCompile(`device-(\d+)`).FindAllStringSubmatch(online, -1)
		if len(found) != 1 {
			t.Fatalf("node %d has the devices %v", i, found)
		}
		portOn[i] = found[0][1]
	}
	expectEverywhere := func(payload string) {
		for _, device := range devices {
			device.ReceiveMessage("hello", payload, 1)
		}
	}
	first.run("PASSWORD=" + c.password + "\n" + c.block("balanced"))
	expectEverywhere("world")

	// The two addresses are given different nodes, and each browser stays logged in.
	browsers := []*browser{c.openBrowser("127.0.0.10"), c.openBrowser("127.0.0.11")}
	for _, b := range browsers {
		b.logIn()
	}
	devices["console"], _ = c.logIn(browsers[0].openTestClient(), "test-client")
	devices["console"].Subscribe("hello", 1)
	publishInBrowsers := func() {
		for _, b := range browsers {
			b.mustRequest("/publish", url.Values{"topic": {"hello"}, "payload": {"form"}, "qos": {"1"}})
			expectEverywhere("form")
		}
	}
	publishInBrowsers()
	devices["console"].Disconnect()
	delete(devices, "console")

	// A drain moves the second node's device, while the other device is idle. The logins remain.
	first.run("rocketmqtt nodes drain --conf mqtt-cluster --keep 0 --over 1s " + second.address)
	awaitLine(t, c.haproxyLog, "mqtt/"+second.address+" is DOWN", "503")
	devices[portOn[1]].ReadToEnd()
	reconnect := func(port string) {
		device, resumed := c.connect(port, "device-"+port)
		devices[port] = device
		if !resumed {
			t.Fatalf("the device on port %s has lost its session", port)
		}
	}
	reconnect(portOn[1])
	second.run("rocketmqtt clients list --conf mqtt-cluster --state online", "!device-")
	publishInBrowsers()
	first.run("rocketmqtt nodes drain --conf mqtt-cluster --cancel " + second.address)
	awaitLine(t, c.haproxyLog, "mqtt/"+second.address+" is UP")

	// Before the health check notices a stopped node, HAProxy retries on the other one.
	stopFirst()
	for port := range devices {
		reconnect(port)
	}
	for _, b := range browsers {
		b.logIn()
	}
	publishInBrowsers()
}
