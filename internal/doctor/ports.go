package doctor

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/node/endpoint"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/server"
)

// identifyTimeout limits the wait for an unknown program to name itself.
const identifyTimeout = time.Second

// dialAddress returns the arguments of net.Dial for a listener.
func dialAddress(l *config.Listener) (network, addr string) {
	if l.Socket != "" {
		return "unix", l.Socket
	}
	return "tcp", net.JoinHostPort(endpoint.Host(l.BindAddress), l.Port.String())
}

// knownListeners omits the listeners on UDP, and those whose port the operating system chooses.
func knownListeners(cfg *config.Config) []*config.Listener {
	return slices.DeleteFunc(cfg.AllListeners(), func(l *config.Listener) bool { return l.IsQUIC() || (l.Port == 0 && l.Socket == "") })
}

// testListener returns the listener for the test message, or nil if doctor cannot speak to any. It
// prefers a listener without TLS.
func testListener(cfg *config.Config) *config.Listener {
	for _, kind := range []server.Kind{server.TCP, server.TLS} {
		for _, l := range knownListeners(cfg) {
			if node.KindOf(l) == kind && !l.TLS.RequireClientCert {
				return l
			}
		}
	}
	return nil
}

// examineHeldPorts is for a node that is not running. It reports the listeners whose address is in
// use nevertheless, because clients then reach another program, and the node cannot start.
func examineHeldPorts(ctx context.Context, cfg *config.Config) []Finding {
	listeners := knownListeners(cfg)
	found := make([][]Finding, len(listeners))
	var all sync.WaitGroup
	for i, l := range listeners {
		all.Go(func() {
			if version, answers := identifyProgram(ctx, l); answers {
				found[i] = []Finding{heldPortFinding(l, version)}
			}
		})
	}
	all.Wait()
	return slices.Concat(found...)
}

func heldPortFinding(l *config.Listener, version string) Finding {
	_, addr := dialAddress(l)
	key := l.Key("port")
	if l.Socket != "" {
		key = l.Key("socket")
	}
	f := Finding{
		Level: Broken, Text: fmt.Sprintf("another program holds %s (%s), so clients do not reach this broker", addr, key),
		Hint: fmt.Sprintf("find it with ss -ltnxp and stop it, or change %s; if it is this broker, %s", key, sameConfigurationHint),
	}
	if version != "" {
		f.Text += fmt.Sprintf(": it calls itself %.100q", version)
	}
	return f
}

// identifyProgram reports whether anything accepts connections at a listener's address. If that is
// an MQTT broker that lets anonymous clients read its version, it returns the version too. It sends
// no credentials, because the program may be anyone's.
func identifyProgram(ctx context.Context, l *config.Listener) (version string, answers bool) {
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	network, addr := dialAddress(l)
	nc, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return "", false
	}
	c := wire.New(nc, mqtt.V311)
	defer func() { _ = c.Close() }()
	if node.KindOf(l) != server.TCP || client.SendProxyHeader(nc, l.Balancers) != nil || c.Send(
		&mqtt.Connect{Version: mqtt.V311, CleanStart: true, ClientID: []byte("doctor" + rand.Text()[:16])},
		&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: []byte("$SYS/broker/version")}}}) != nil {
		return "", true
	}
	p, err := awaitPacket[mqtt.Publish](ctx, c)
	if err != nil {
		return "", true
	}
	_ = c.Send(&mqtt.Disconnect{}) // only spares the program's log an error
	return string(p.Payload), true
}
