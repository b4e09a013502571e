package session

import (
	"io"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func logTo(w io.Writer) func(*broker) {
	return func(b *broker) { b.log = slog.New(slog.NewTextHandler(w, nil)) }
}

// wantLine fails the test unless exactly one log line contains all of the texts.
func wantLine(t *testing.T, l *testutil.LogBuffer, texts ...string) {
	t.Helper()
	log := l.Take()
	n := 0
	for line := range strings.Lines(log) {
		has := true
		for _, text := range texts {
			has = has && strings.Contains(line, text)
		}
		if has {
			n++
		}
	}
	if n != 1 {
		t.Errorf("%d lines with %q:\n%s", n, texts, log)
	}
}

// When a client is refused or disconnected, or one of its requests fails, the log names the client,
// the reason and the remedy.
func TestReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &testutil.LogBuffer{}
		b := newBroker(t, logTo(log), func(b *broker) { b.limits.Subscriptions = 1 })

		b.m.opts.Auth = &auth.Signature{Username: "fleet", Keys: auth.NewSignatureKeys("s3cret")}
		b.tryConnect(mqtt.V5, "device", func(p *mqtt.Connect) {
			p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte("fleet"), true, []byte("s3cret")
		})
		wantLine(t, log, "level=WARN", `msg="client refused" reason="wrong user name or password"`,
			"client=device", "user=fleet", "address=127.0.0.1:1",
			`code="0x86 Bad User Name or Password"`, "Base64(HMAC-SHA1(secretKey, client ID)), not secretKey")
		b.m.opts.Auth = &auth.Anonymous{LoopbackOnly: true}
		cl := b.dial(mqtt.V5)
		cl.c.peer.Addr = netip.MustParseAddrPort("192.0.2.1:7")
		cl.packet(&mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: []byte("far"), ReceiveMaximum: 1, RequestProblem: true})
		wantLine(t, log, `reason="not authorized"`, "client=far", "address=192.0.2.1:7", "allowAnonymous=true")

		b.m.opts.Auth = everybody{}
		b.tryConnect(mqtt.V5, "willing", func(p *mqtt.Connect) { p.HasWill, p.Will = true, mqtt.Will{Topic: []byte("w/t")} })
		wantLine(t, log, "level=ERROR", `reason="will messages are disabled"`, "client=willing", "topic=w/t", "enableMetaModule=true")

		cl, _ = b.connect(mqtt.V5, "user-device", func(p *mqtt.Connect) { p.HasUsername, p.Username = true, []byte("alice") })
		cl.publish("$SYS/x/y", "", 1, 1)
		cl.wantAck(mqtt.PUBACK, 1, mqtt.TopicNameInvalid)
		wantLine(t, log, `msg="publish refused"`, "user=alice", "topic=$SYS/x/y", `code="0x90 Topic Name invalid"`)
		cl.subscribe("a/b+", 1)
		wantLine(t, log, `msg="subscription refused"`, "client=user-device", "filter=a/b+")
		cl.subscribe("one", 1)
		cl.subscribe("two", 1)
		wantLine(t, log, `msg="subscription refused"`, "filter=two", "limit=1", "key=maxSubscriptions")
		cl.publish("a/#", "", 0, 0)
		wantLine(t, log, `msg="client disconnected by the server" reason="topic name contains a wildcard"`,
			"client=user-device", "topic=a/#")

		cl, _ = b.connect(mqtt.V311, "quiet", func(p *mqtt.Connect) { p.KeepAlive = 30 })
		cl.c.KeepAliveExpired()
		wantLine(t, log, "level=INFO", `msg="client disconnected by the server" reason="keep-alive timeout"`,
			"client=quiet", "keepAlive=30s")
		cl, _ = b.connect(mqtt.V311, "slow")
		cl.c.Disconnecting(&mqtt.Error{Reason: "it does not read", LogFields: []any{"limit", 7}})
		wantLine(t, log, `reason="it does not read"`, "client=slow", "limit=7")
		cl = b.dial(mqtt.V5)
		cl.c.Disconnecting(&mqtt.Error{Reason: "no CONNECT in time"})
		wantLine(t, log, `msg="client refused" reason="no CONNECT in time" address=127.0.0.1:1`)
	})
}

// A duplicate client ID is logged at the second takeover within a minute. A client that only
// reconnects occasionally is not logged.
func TestDuplicateClientID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &testutil.LogBuffer{}
		b := newBroker(t, logTo(log))
		b.connect(mqtt.V311, "dup")
		for range 3 {
			b.connect(mqtt.V311, "dup")
			if got := log.Take(); got != "" {
				t.Errorf("one takeover per minute was logged: %s", got)
			}
			b.clock.move(time.Minute)
		}
		b.connect(mqtt.V311, "dup")
		b.clock.move(time.Second)
		b.connect(mqtt.V311, "dup")
		wantLine(t, log, "level=WARN", `msg="duplicate client ID"`, "client=dup", "address=127.0.0.1:1", "other=127.0.0.1:1")
	})
}

// When many connections with the same client ID take over from each other concurrently, each one
// still gets its CONNACK.
func TestDuplicateClientIDsGetConnack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
			b := newBroker(t)
			raceWithTick()
			var all sync.WaitGroup
			for range 20 {
				all.Go(func() {
					cl := b.dial(v)
					cl.packet(&mqtt.Connect{Version: v, ClientID: []byte("dup"), ReceiveMaximum: 1, SessionExpiry: 9, RequestProblem: true})
					ack := &mqtt.Connack{}
					cl.next(mqtt.CONNACK, ack)
					if ack.Code != mqtt.Success {
						t.Errorf("version %d: CONNACK %v %s", v, ack.Code, ack.Reason)
					}
				})
			}
			all.Wait()
		}
	})
}
