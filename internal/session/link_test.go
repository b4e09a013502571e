package session

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// wantOnlyClose fails the test unless the connection is closed without a further packet.
func (cl *client) wantOnlyClose() {
	cl.t.Helper()
	cl.wantClosed()
	cl.nothing()
}

func TestTemporaryRefusalsBecomeCloses(t *testing.T) {
	type refusalCase struct {
		configure func(*broker)
		cause     func(*broker, *hooks)
		code      mqtt.ReasonCode
		lasting   bool
	}
	loginFails := func(r auth.Result) func(*broker) { return func(b *broker) { b.auth = refusing{r} } }
	storeFails := func(err error) func(*broker, *hooks) {
		return func(_ *broker, h *hooks) { h.set(func(*store.Change) error { return err }) }
	}
	otherClient := func(b *broker, _ *hooks) { b.connect(mqtt.V5, "other", keep, withPassword("right")) }
	manyConnects := func(b *broker, _ *hooks) {
		for range 100 { // the burst of a rate of 1
			cl, _ := b.connect(mqtt.V5, "other", withPassword("right"))
			cl.gone()
		}
	}

	for name, c := range map[string]refusalCase{
		"connections of an address": {func(b *broker) { b.limits.Address.Connections = 1 }, otherClient, mqtt.QuotaExceeded, false},
		"connections of a user":     {func(b *broker) { b.limits.User.Connections = 1 }, otherClient, mqtt.QuotaExceeded, false},
		"sessions":                  {func(b *broker) { b.limits.Sessions = 1 }, otherClient, mqtt.QuotaExceeded, false},
		"connect rate": {
			configure: func(b *broker) { b.limits.Address.ConnectRate = 1 }, cause: manyConnects, code: mqtt.ConnectionRateExceeded,
		},
		"failed logins": {
			configure: func(b *broker) { b.auth, b.limits.FailedLogins = byPassword{}, 1 }, code: mqtt.ConnectionRateExceeded,
			cause: func(b *broker, _ *hooks) {
				b.tryConnect(mqtt.V5, "other", withPassword("wrong"))
				b.tryConnect(mqtt.V5, "other", withPassword("wrong"))
			},
		},
		"authentication server": {configure: loginFails(auth.HookUnavailable), code: mqtt.ServerUnavailable},
		"signing keys":          {configure: loginFails(auth.KeysUnavailable), code: mqtt.ServerUnavailable},
		"list of users":         {configure: loginFails(auth.UsersUnavailable), code: mqtt.ServerUnavailable},
		"authorization server":  {configure: authorizedBy(&fakeAuthorizer{unavailable: true}), code: mqtt.ServerUnavailable},
		"full disk":             {cause: storeFails(store.ErrFull), code: mqtt.QuotaExceeded},
		"unavailable store":     {cause: storeFails(store.ErrUnavailable), code: mqtt.ServerUnavailable},
		"lagging node":          {cause: storeFails(store.ErrBehind), code: mqtt.ServerUnavailable},
		"lost takeover":         {cause: storeFails(store.ErrTakenOver), code: mqtt.ServerBusy},
		"impaired node":         {cause: func(b *broker, _ *hooks) { b.m.setImpaired(store.WrongClock) }, code: mqtt.ServerUnavailable},
		"shutdown":              {cause: func(b *broker, _ *hooks) { b.m.beginShutdown() }, code: mqtt.ServerUnavailable},

		"wrong password":       {configure: loginFails(auth.WrongPassword), code: mqtt.BadUserNameOrPassword, lasting: true},
		"denied login":         {configure: loginFails(auth.HookDenied), code: mqtt.NotAuthorized, lasting: true},
		"denied will":          {configure: authorizedBy(&fakeAuthorizer{denied: []string{""}}), code: mqtt.NotAuthorized, lasting: true},
		"ID of another user":   {cause: storeFails(store.ErrPrincipal), code: mqtt.NotAuthorized, lasting: true},
		"will above the limit": {cause: storeFails(store.ErrTooLarge), code: mqtt.QuotaExceeded, lasting: true},
		"unstorable will":      {cause: storeFails(store.ErrTopic), code: mqtt.ServerUnavailable, lasting: true},
	} {
		for _, p := range []*mqtt.Connect{{Version: mqtt.V311}, {Version: mqtt.V311, Bridge: true}, {Version: mqtt.V5}} {
			v := p.Version
			testutil.Simulate(t, fmt.Sprint(name, "/", v, "/bridge=", p.Bridge), func(t *testing.T) {
				var log testutil.LogBuffer
				h, hook := hooked()
				b := newBroker(t, hook, meta, logTo(&log), func(b *broker) {
					if c.configure != nil {
						c.configure(b)
					}
				})
				if c.cause != nil {
					c.cause(b, h)
				}
				defer h.set(nil)
				counter := &b.m.stats.Refused[refusal(c.code)]
				before := counter.Load()

				p.ClientID, p.ReceiveMaximum = []byte("device"), 1
				keep(p)
				withPassword("right")(p)
				withWill(0)(p)
				cl := b.dial(v)
				cl.packet(p)
				silent := !c.lasting && !p.Bridge
				if !silent {
					got := cl.packetOf(mqtt.CONNACK).body[1]
					if want := c.code; (v == mqtt.V5 && got != byte(want)) || (v != mqtt.V5 && got != want.ReturnCode()) {
						t.Errorf("CONNACK has the code %#x, want the code for %v", got, want)
					}
				}
				cl.wantOnlyClose()

				if n := counter.Load() - before; n != 1 {
					t.Errorf("%d refusals were counted", n)
				}
				if strings.Contains(log.String(), "connack=none") != silent {
					t.Errorf("the log is wrong about the CONNACK: %s", log.String())
				}
				wantLine(t, &log, msgRefused, "client=device", c.code.String())
			})
		}
	}
}

// Only the log can explain a CONNECT that another node has overtaken, if it gets no CONNACK.
func TestOvertakenConnectIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log testutil.LogBuffer
		h, hook := hooked()
		b := newBroker(t, hook, logTo(&log))
		h.load = func() { b.m.ownerChanged("device") }
		cl := b.dial(mqtt.V5)
		cl.packet(&mqtt.Connect{Version: mqtt.V5, ClientID: []byte("device"), ReceiveMaximum: 1, SessionExpiry: 60})
		cl.wantOnlyClose()
		wantLine(t, &log, msgRefused, takenElsewhere, "connack=none")
	})
}

func TestTemporaryDisconnectsBecomeCloses(t *testing.T) {
	shutDown := func(cl *client, _ *hooks) { cl.b.m.Disconnect(cl.t.Context(), 0) }
	for name, c := range map[string]struct {
		end       func(*client, *hooks)
		reference string
		code      mqtt.ReasonCode
		isKept    bool
	}{
		"shutdown": {end: shutDown, code: mqtt.ServerShuttingDown},
		"drain":    {end: func(cl *client, _ *hooks) { cl.b.m.ChooseSurplus(0, 0).DisconnectBatch() }, code: mqtt.ServerShuttingDown},
		"impaired": {end: func(cl *client, _ *hooks) { cl.b.m.setImpaired(store.WrongClock) }, code: mqtt.ServerShuttingDown},
		"fenced":   {end: func(cl *client, _ *hooks) { cl.b.m.orphaned("device") }, code: mqtt.SessionTakenOver},
		"outage": {code: mqtt.UnspecifiedError, end: func(cl *client, h *hooks) {
			h.set(func(*store.Change) error { return store.ErrUnavailable })
			defer h.set(nil)
			cl.packet(&mqtt.Unsubscribe{PacketID: 1, Filters: [][]byte{[]byte("a")}})
		}},
		"memory": {code: mqtt.QuotaExceeded, end: func(cl *client, _ *hooks) {
			cl.c.InvalidPacket(cl.c.shortOfMemory(mqtt.QuotaExceeded, nil))
		}},

		"unstorable change": {code: mqtt.ImplementationSpecific, isKept: true, end: func(cl *client, h *hooks) {
			h.set(func(*store.Change) error { return store.ErrTooLarge })
			defer h.set(nil)
			cl.packet(&mqtt.Unsubscribe{PacketID: 1, Filters: [][]byte{[]byte("a")}})
		}},
		"too many properties": {code: mqtt.PacketTooLarge, isKept: true, end: func(cl *client, _ *hooks) {
			cl.packet(&mqtt.Publish{Topic: []byte("a"), User: make([]mqtt.UserProperty, 5000)})
		}},
		"redirect":   {end: shutDown, reference: "other:1883", code: mqtt.UseAnotherServer, isKept: true},
		"takeover":   {end: func(cl *client, _ *hooks) { cl.b.connect(mqtt.V5, "device") }, code: mqtt.SessionTakenOver, isKept: true},
		"other node": {end: func(cl *client, _ *hooks) { cl.b.m.ownerChanged("device") }, code: mqtt.SessionTakenOver, isKept: true},
		"keep-alive": {end: func(cl *client, _ *hooks) { cl.c.KeepAliveExpired() }, code: mqtt.KeepAliveTimeout, isKept: true},
		"operator":   {end: func(cl *client, _ *hooks) { cl.c.Disconnect() }, code: mqtt.AdministrativeAction, isKept: true},
		"violation":  {end: func(cl *client, _ *hooks) { cl.bytes([]byte{0xD0, 0}) }, code: mqtt.ProtocolError, isKept: true},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			h, hook := hooked()
			events, record := recordEvents()
			b := newBroker(t, hook, record, func(b *broker) { b.serverReference = c.reference })
			cl, _ := b.connect(mqtt.V5, "device", keep)
			cl.subscribe("a", 1)

			c.end(cl, h)
			if c.isKept {
				cl.wantDisconnect(c.code)
			}
			cl.wantOnlyClose()

			recorded := c.code
			if c.reference != "" {
				recorded = mqtt.ServerShuttingDown
			}
			if got := events.of("device"); len(got) < 2 || !strings.Contains(got[1], fmt.Sprintf("by=%d code=%d ", ByServer, recorded)) {
				t.Errorf("the events are %q", got)
			}
		})
	}
}
