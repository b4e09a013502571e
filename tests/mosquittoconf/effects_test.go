//go:build mosquitto || long

package mosquittoconf

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/coder/websocket"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// handshakes records what a TLS 1.2 client that trusts only the root receives. It ignores the root
// itself, which only mosquitto sends.
func handshakes(r *run) {
	for _, listener := range r.listeners() {
		asked := false
		nc, err := tls.Dial("tcp", "127.0.0.1:"+r.ports[listener], &tls.Config{
			RootCAs: r.certs.roots, MaxVersion: tls.VersionTLS12,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				asked = true
				return new(r.certs.clients["bob"]), nil
			},
		})
		testutil.Must(r.t, err)
		var names []string
		for _, c := range nc.ConnectionState().PeerCertificates {
			if c.Subject.CommonName != c.Issuer.CommonName {
				names = append(names, c.Subject.CommonName)
			}
		}
		r.note(listener+" chain", names...)
		r.note(listener+" suite", tls.CipherSuiteName(nc.ConnectionState().CipherSuite))
		r.note(listener+" asks for a certificate", fmt.Sprint(asked))
		_ = nc.Close()
	}
}

// statistics records the values under $SYS that both brokers count in the same way, and the format
// of every topic that mosquitto publishes.
func statistics(r *run) {
	queue(r, 3)
	c, values := r.mustConnect("mqtt", "statistics"), map[string]string{}
	c.subscribe(0, "$SYS/broker/#")
	// The first values may have been sampled before the clients were done.
	want := map[string]string{"clients/connected": "1", "clients/disconnected": "1", "clients/total": "2", "publish/bytes/received": "7"}
	for complete := false; !complete; {
		p := c.next().(*mqtt.Publish)
		values[strings.TrimPrefix(string(p.Topic), "$SYS/broker/")] = string(p.Payload)
		complete = !slices.ContainsFunc(slices.Collect(maps.Keys(want)), func(name string) bool { return values[name] != want[name] }) &&
			!slices.ContainsFunc(r.reference["$SYS topics"], func(name string) bool { return values[name] == "" })
		if values["uptime"] == "20 seconds" {
			maps.DeleteFunc(values, func(name, _ string) bool { return strings.HasPrefix(name, "load/") })
			r.t.Fatalf("$SYS has %q, want %q and the topics %q", values, want, r.reference["$SYS topics"])
		}
	}
	names := r.reference["$SYS topics"]
	if names == nil {
		names = slices.Sorted(maps.Keys(values))
	}
	r.note("$SYS topics", names...)
	for _, name := range names {
		if name != "version" {
			r.note("format of "+name, regexp.MustCompile(`^\d+|\d`).ReplaceAllString(values[name], "0"))
		}
	}
}

func cookies(r *run) {
	//nolint:bodyclose // the library closes it
	ws, _, err := websocket.Dial(r.t.Context(), "ws://127.0.0.1:"+r.ports["ws"]+"/mqtt", &websocket.DialOptions{
		Subprotocols: []string{"mqtt"}, HTTPHeader: http.Header{"Cookie": {"a=" + strings.Repeat("x", 16<<10)}},
	})
	r.note("16 KB of cookies", fmt.Sprint(err == nil))
	if err == nil {
		_ = ws.CloseNow()
	}
}

// announcedLimits records the limits in CONNACK, and checks the packet size against its limit.
func announcedLimits(r *run) {
	c := r.connect("mqtt", persona{noID: true}, "")
	prefix, _, _ := strings.Cut(c.ack.AssignedClientID, "-")
	r.note("CONNACK", prefix, fmt.Sprint(*c.ack.MaximumPacketSize, *c.ack.TopicAliasMaximum, *c.ack.MaximumQoS))
	c.subscribe(1, "size", "$SYS/broker/uptime")
	c.publish("size", strings.Repeat("x", 1900), false)
	c.noteMessages("below max_packet_size, and no $SYS")
	c.send(&mqtt.Publish{Topic: []byte("size"), Payload: make([]byte, 2100)})
	r.note("above max_packet_size", c.next().(*mqtt.Disconnect).Code.String())
}

// window counts the messages that a client receives without acknowledging any.
func window(r *run) {
	queue(r, 10)
	c, n := r.mustConnect("mqtt", "sleeper", mqtttest.V311, mqtttest.Persistent), 0
	read := func() bool {
		p, err := c.Read(testutil.Timeout)
		testutil.Must(r.t, err)
		_, isMessage := p.(*mqtt.Publish)
		return isMessage
	}
	for n < 3 && read() {
		n++
	}
	for c.send(wire.Ping{}); read(); {
		n++
	}
	r.note("in flight", fmt.Sprint(n))
}

// checkWarnings requires one warning for each of the given texts, and no other.
func (r *run) checkWarnings(want []string) {
	cmd := exec.CommandContext(r.t.Context(), r.command[0], append(slices.Clone(r.command[1:]), "--test-config")...)
	cmd.Dir, cmd.Env = r.dir, []string{}
	out, err := cmd.CombinedOutput()
	text := string(out)
	if err != nil || strings.Count(text, "warning: ") != len(want) || !strings.HasSuffix(text, "Configuration file is OK.\n") ||
		slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(text, w) }) {
		r.t.Errorf("--test-config: %v, want the warnings %q:\n%s", err, want, text)
	}
}
