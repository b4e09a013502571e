package doctor

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node/endpoint"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

const (
	checkLogHint = "check the broker's log for the cause"
	// testTopicPrefix begins with $, so other clients' wildcard filters do not match it.
	testTopicPrefix = "$doctor/"
	pollInterval    = 20 * time.Millisecond
)

// examineMessage sends a test message through a listener. If none lets doctor do that, it sends the
// message through the API, which needs neither credentials nor a rule in the ACL.
func (n *localNode) examineMessage(ctx context.Context, login endpoint.Credentials) []Finding {
	l := testListener(n.cfg)
	if l == nil {
		return n.examineThroughAPI(ctx, Finding{Text: "no client was tested: doctor needs a listener without WebSocket, QUIC " +
			"or client certificates"})
	}
	_, addr := dialAddress(l)
	// Unlike a signature, the configured password is subject to bindClientId.
	if login.User == "" && slices.Contains(l.Methods, auth.LoginPassword) {
		login = endpoint.ConfiguredCredentials(n.cfg, "")
	}
	if binding := auth.Binding(l.BindClientID); login.User != "" && (binding == auth.BindEqual || binding == auth.BindReplace) {
		return n.examineThroughAPI(ctx, Finding{Text: fmt.Sprintf(
			"no test message was sent to %s: with bindClientId=%s, connecting would disconnect the user's own client", addr, binding)})
	}
	if n.isRunning() && login.User == "" && !admitsWithoutUser(l) {
		return n.examineWithoutLogin(ctx, l)
	}
	if !n.isRunning() {
		if version, _ := identifyProgram(ctx, l); version != "" && !strings.HasPrefix(version, "rocketmqtt ") {
			return []Finding{heldPortFinding(l, version)}
		}
	}
	c, err := dialListener(ctx, l)
	if err != nil {
		return []Finding{notDelivered(addr, lastCause(err), "if the broker is running, "+sameConfigurationHint)}
	}
	defer func() { _ = c.Close() }()
	id, err := n.connect(ctx, c, l, login)
	refused, _ := errors.AsType[*mqtt.Error](err)
	unauthorized := refused != nil && (refused.Code == mqtt.BadUserNameOrPassword || refused.Code == mqtt.NotAuthorized)
	switch {
	case n.isForeign(ctx, id, err == nil || unauthorized):
		version, _ := identifyProgram(ctx, l)
		return []Finding{heldPortFinding(l, version)}
	case unauthorized:
		f := Finding{Level: Doubtful, Text: fmt.Sprintf("no test message was sent to %s: %v", addr, err)}
		f.Hint = "pass credentials with --user and --password"
		if login.User != "" {
			f.Hint = fmt.Sprintf("check the password of %s; the broker's log has the exact reason", login.User)
		}
		return n.examineThroughAPI(ctx, f)
	case err != nil:
		return []Finding{notDelivered(addr, describeFailure(err), checkLogHint)}
	}
	return n.examineRoundTrip(ctx, c, l)
}

// admitsWithoutUser reports whether doctor can log in by itself.
func admitsWithoutUser(l *config.Listener) bool {
	return l.AllowAnonymous || slices.Contains(l.Methods, auth.LoginSignature)
}

// examineWithoutLogin only opens a connection. A CONNECT would be refused, and repeated refusals
// are a problem of the node, as if devices had lost their passwords. A TLS handshake alone would be
// logged as a client that distrusts the certificate.
func (n *localNode) examineWithoutLogin(ctx context.Context, l *config.Listener) []Finding {
	network, addr := dialAddress(l)
	nc, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err == nil {
		defer func() { _ = nc.Close() }()
		err = client.SendProxyHeader(nc, l.Balancers)
	}
	if err != nil {
		return []Finding{notDelivered(addr, lastCause(err), "if the broker is running, "+sameConfigurationHint)}
	}
	if !n.awaitAccept(ctx) {
		version, _ := identifyProgram(ctx, l)
		return []Finding{heldPortFinding(l, version)}
	}
	return n.examineThroughAPI(ctx, Finding{Text: addr + " accepts connections; to test a login too, pass --user and --password"})
}

// awaitAccept reports whether the node may have accepted doctor's connection.
func (n *localNode) awaitAccept(ctx context.Context) bool {
	for until := time.Now().Add(identifyTimeout); n.isForeign(ctx, "", false); time.Sleep(pollInterval) {
		if time.Now().After(until) {
			return false
		}
	}
	return true
}

// examineRoundTrip sends the test message over a connection that the broker has accepted.
func (n *localNode) examineRoundTrip(ctx context.Context, c *wire.Conn, l *config.Listener) []Finding {
	defer func() { _ = c.Send(&mqtt.Disconnect{}) }()
	_, addr := dialAddress(l)
	accepted := "the broker accepted a client at " + addr
	if !n.isRunning() {
		accepted = "an MQTT broker accepted a client at " + addr
	}
	if n.lacksTestTopic() {
		return []Finding{{Text: accepted + "; no test message was sent, because defaultTopic=off leaves no topic for it"}}
	}
	// A refusal would show up among the node's events, as if a device had been refused.
	if n.overview != nil && (l.ACLFile != "" || n.cfg.HTTP.ACL.URL != "") {
		return n.examineThroughAPI(ctx, Finding{Text: accepted})
	}
	took, err := sendToSelf(ctx, c, min(byte(l.MaxQoS), 1))
	if refused, ok := errors.AsType[*mqtt.Error](err); ok && refused.Code == mqtt.NotAuthorized {
		return n.examineThroughAPI(ctx, Finding{Text: accepted + ", whose permissions do not cover a test message"})
	}
	if err != nil {
		return []Finding{notDelivered(addr, describeFailure(err), checkLogHint)}
	}
	if !n.isRunning() {
		addr = "an MQTT broker at " + addr
	}
	return []Finding{delivered(addr, took)}
}

func (n *localNode) lacksTestTopic() bool {
	return n.cfg.Store.Type == config.StoreRocketMQ && n.cfg.RocketMQ.DefaultTopic == ""
}

func delivered(through string, took time.Duration) Finding {
	return Finding{Text: fmt.Sprintf("a test message was delivered through %s: round trip %v", through, took.Round(100*time.Microsecond))}
}

func notDelivered(through, why, hint string) Finding {
	return Finding{Level: Broken, Text: fmt.Sprintf("a test message was not delivered through %s: %s", through, why), Hint: hint}
}

func describeFailure(err error) string {
	if fault, ok := errors.AsType[*api.Fault](err); ok {
		return cmp.Or(fault.Detail, fault.Title)
	}
	if _, ok := errors.AsType[*mqtt.Error](err); ok {
		return err.Error()
	}
	return lastCause(err)
}

// isForeign reports whether doctor's connection is known to have reached another program than the
// node. answered is true if the client ID was accepted, or refused as unauthorized.
func (n *localNode) isForeign(ctx context.Context, id string, answered bool) bool {
	if n.overview != nil && answered && id != "" {
		// The node records both a connection and a refusal before it sends CONNACK.
		var events admin.EventPage
		fault, _ := errors.AsType[*api.Fault](n.call(ctx, "/client?id="+url.QueryEscape(id), "", new(admin.Client)))
		return fault != nil && fault.Status == http.StatusNotFound &&
			n.call(ctx, "/events?limit=1&client="+url.QueryEscape(id), "", &events) == nil && len(events.Events) == 0
	}
	if n.metrics == nil {
		return false
	}
	const accepted = "rocketmqtt_connections_accepted_total"
	after, _ := n.scrape(ctx) // nil after an error
	return after != nil && after[accepted] == n.metrics[accepted]
}

func dialListener(ctx context.Context, l *config.Listener) (*wire.Conn, error) {
	network, addr := dialAddress(l)
	o := &client.Options{Addr: addr, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return nc, client.SendProxyHeader(nc, l.Balancers)
	}}
	if l.TLS.Enabled {
		pinned, err := endpoint.PinCertificate(l)
		if err != nil {
			return nil, err
		}
		o.TLS = pinned
	}
	nc, err := client.Open(ctx, o)
	if err != nil {
		return nil, err
	}
	return wire.New(nc, mqtt.V5), nil
}

// connect sends CONNECT and returns the client ID, which is empty if the broker chose one and did
// not reveal it. A refusal is an *mqtt.Error.
func (n *localNode) connect(ctx context.Context, c *wire.Conn, l *config.Listener, login endpoint.Credentials) (id string, err error) {
	id = n.cfg.Sessions.ClientIDPrefix + "doctor-" + rand.Text()
	if login.User == "" {
		login = endpoint.ConfiguredCredentials(n.cfg, id)
	}
	if auth.Binding(l.BindClientID).Enabled() && (n.cfg.Auth.SecretKey == "" || login.User != n.cfg.Auth.Username) {
		id = "" // the broker assigns a client ID that belongs to the user
	}
	p := &mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: []byte(id), ReceiveMaximum: 10, RequestProblem: true}
	if login.User != "" {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(login.User), true, []byte(login.Password)
	}
	if err := c.Send(p); err != nil {
		return id, err
	}
	ack, err := awaitPacket[mqtt.Connack](ctx, c)
	if err != nil {
		return id, err
	}
	if auth.Binding(l.BindClientID) == auth.BindReplace {
		return ack.AssignedClientID, nil
	}
	return cmp.Or(ack.AssignedClientID, id), nil
}

// sendToSelf subscribes to a unique topic, publishes to it and returns the round-trip time.
func sendToSelf(ctx context.Context, c *wire.Conn, qos byte) (time.Duration, error) {
	topic := []byte(testTopicPrefix + rand.Text())
	if err := c.Send(&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: topic, QoS: qos}}}); err != nil {
		return 0, err
	}
	if _, err := awaitPacket[mqtt.Suback](ctx, c); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := c.Send(&mqtt.Publish{PacketID: uint16(qos), QoS: qos, Topic: topic, Payload: []byte("hello")}); err != nil {
		return 0, err
	}
	_, err := awaitPacket[mqtt.Publish](ctx, c)
	return time.Since(began), err
}

// errClosedSilently is how the broker reports every temporary failure.
var errClosedSilently = errors.New("the broker closed the connection without a reason, as it may at a limit or during an outage")

// awaitPacket reads until a packet of type P arrives. A packet that reports a failure ends the wait
// with an *mqtt.Error.
func awaitPacket[P any](ctx context.Context, c *wire.Conn) (*P, error) {
	for until, _ := ctx.Deadline(); ; {
		packet, err := c.Read(time.Until(until))
		if errors.Is(err, io.EOF) {
			return nil, errClosedSilently
		}
		if err != nil {
			// a malformed packet is an *mqtt.Error too, but is no refusal
			return nil, errors.New(err.Error())
		}
		if err := failureIn(packet); err != nil {
			return nil, err
		}
		if p, ok := packet.(*P); ok {
			return p, nil
		}
	}
}

func failureIn(packet any) error {
	fail := func(what string, code mqtt.ReasonCode, reason string) error {
		return &mqtt.Error{Code: code, Reason: what + ": " + cmp.Or(reason, code.String())}
	}
	switch p := packet.(type) {
	case *mqtt.Connack:
		if p.Code != mqtt.Success {
			return fail("the connection was refused", p.Code, p.Reason)
		}
	case *mqtt.Suback:
		if len(p.Codes) > 0 && p.Codes[0] >= mqtt.UnspecifiedError {
			return fail("the subscription was rejected", p.Codes[0], p.Reason)
		}
	case *mqtt.Ack:
		if p.Code >= mqtt.UnspecifiedError {
			return fail("the message was rejected", p.Code, p.Reason)
		}
	case *mqtt.Disconnect:
		return fail("the broker closed the connection", p.Code, p.Reason)
	}
	return nil
}

// examineThroughAPI returns the finding about the listener, and the result of a test message that
// passes through the store and the router. It skips the message if the API is not available.
func (n *localNode) examineThroughAPI(ctx context.Context, listener Finding) []Finding {
	if n.overview == nil || n.lacksTestTopic() {
		return []Finding{listener}
	}
	const through = "the broker's store"
	topic := testTopicPrefix + rand.Text()
	var seen admin.Watched
	watch := func() error { return n.call(ctx, "/messages?filter="+url.QueryEscape(topic), "", &seen) }
	if err := watch(); err != nil {
		return []Finding{
			listener, {Level: Doubtful, Text: "no test message was sent through " + through + ": " + err.Error(), Hint: "try again"},
		}
	}
	began := time.Now()
	err := n.call(ctx, "/publish", fmt.Sprintf(`{"topic": %q, "payload": "hello"}`, topic), new(admin.Published))
	for err == nil {
		err = watch()
		if seen.Count > 0 {
			return []Finding{listener, delivered(through, time.Since(began))}
		}
		time.Sleep(pollInterval)
	}
	return []Finding{listener, notDelivered(through, describeFailure(err), checkLogHint)}
}
