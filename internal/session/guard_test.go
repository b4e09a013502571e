package session

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// byPassword lets in who has the password "right".
type byPassword struct{}

func (byPassword) Authenticate(r *auth.Request) (auth.Identity, auth.Result) {
	if string(r.Password) != "right" {
		return auth.Identity{}, auth.WrongPassword
	}
	return auth.Identity{Principal: r.Username}, auth.Allowed
}

func withPassword(password string) func(*mqtt.Connect) {
	return func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte("user"), true, []byte(password)
	}
}

// Connections are counted by address and by user. A client that comes back takes the place of its own older connection.
func TestConnectionsOfOneAddressAndUser(t *testing.T) {
	for name, quota := range map[string]func(*Limits){
		"address": func(l *Limits) { l.Address.Connections = 2 },
		"user":    func(l *Limits) { l.User.Connections = 2 },
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t, func(b *broker) { b.auth = byPassword{}; quota(&b.limits) })
			login := withPassword("right")
			b.connect(mqtt.V5, "a", login)
			c, _ := b.connect(mqtt.V5, "c", login)
			b.connect(mqtt.V5, "a", login)
			if _, ack := b.tryConnect(mqtt.V5, "d", login); ack.Code != mqtt.QuotaExceeded {
				t.Errorf("the third client is answered with %v", ack.Code)
			}
			c.gone()
			b.connect(mqtt.V5, "d", login)
		})
	}
}

// After too many logins have failed the next one is not looked at, even with the right password; one that succeeds before that begins the count anew.
func TestFailedLogins(t *testing.T) {
	b := newBroker(t, func(b *broker) { b.auth = byPassword{}; b.limits.FailedLogins = 3 })
	fail := func(want mqtt.ReasonCode) {
		t.Helper()
		if _, ack := b.tryConnect(mqtt.V5, "a", withPassword("wrong")); ack.Code != want {
			t.Errorf("a wrong password is answered with %v, want %v", ack.Code, want)
		}
	}
	for range 2 {
		fail(mqtt.BadUserNameOrPassword)
		fail(mqtt.BadUserNameOrPassword)
		b.connect(mqtt.V5, "a", withPassword("right"))
	}
	for range 4 { // the fourth is the first one after which some time has to pass
		fail(mqtt.BadUserNameOrPassword)
	}
	b.m.guard.mu.Lock() // it does not pass
	for _, u := range b.m.guard.addresses {
		u.next = u.next.Add(time.Hour)
	}
	b.m.guard.mu.Unlock()
	if _, ack := b.tryConnect(mqtt.V5, "a", withPassword("right")); ack.Code != mqtt.ConnectionRateExceeded {
		t.Errorf("the right password is answered with %v", ack.Code)
	}
}

// A fleet may come back at once; then connects come at the rate that is allowed.
func TestConnectRate(t *testing.T) {
	now := time.Now()
	var u usage
	n := 0
	for u.connects(now, 10) {
		n++
	}
	if n != 1000 {
		t.Errorf("%d connects came at once, want 1000", n)
	}
	if !u.connects(now.Add(100*time.Millisecond), 10) || u.connects(now.Add(150*time.Millisecond), 10) {
		t.Error("after a tenth of a second one more may come, and only one")
	}
}

// A host has a whole network of IPv6, and one address of IPv4 however it is written.
func TestHome(t *testing.T) {
	for addr, want := range map[string]string{
		"192.0.2.1:1":             "192.0.2.1",
		"[::ffff:192.0.2.1]:1":    "192.0.2.1",
		"[2001:db8:1:2:3::4]:1":   "2001:db8:1:2::",
		"[fe80::1%eth0]:1":        "fe80::",
		"[2001:db8:1:2:ffff::]:1": "2001:db8:1:2::",
	} {
		if got := home(netip.MustParseAddrPort(addr)); got.String() != want {
			t.Errorf("%s is counted under %v, want %s", addr, got, want)
		}
	}
}

// Addresses are forgotten when they have done nothing for long, and earlier when there are very many; never while they have connections.
func TestAddressesAreForgotten(t *testing.T) {
	var g guard
	now := time.Now()
	at := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}) }
	of(&g.addresses, at(0), now).connections = 1
	for i := range mostIdle + 1000 {
		of(&g.addresses, at(i), now)
	}
	if n := len(g.addresses); n > mostIdle {
		t.Errorf("%d addresses are remembered", n)
	}
	g.tidy(now.Add(idleAfter + time.Second))
	if n := len(g.addresses); n != 1 || g.addresses[at(0)] == nil {
		t.Errorf("%d addresses are left", n)
	}
}

// A client may publish a second's worth at once, then as much as comes in its time.
func TestPublishRate(t *testing.T) {
	for name, c := range map[string]struct {
		limits Limits
		size   int
	}{
		"messages":             {Limits{PublishRate: 50}, 1},
		"bytes":                {Limits{PublishBytes: 5000}, 100},
		"both, messages first": {Limits{PublishRate: 50, PublishBytes: 10_000}, 100},
		"both, bytes first":    {Limits{PublishRate: 100, PublishBytes: 5000}, 100},
	} {
		var in incoming
		now, n := time.Now(), 0
		for !in.countPublish(c.limits.publishCost(c.size), func() time.Time { return now }) {
			n++
		}
		if n != 50 {
			t.Errorf("%s: %d came at once, want 50", name, n)
		}
		if wait := in.due.Sub(now).Round(time.Millisecond); wait != 20*time.Millisecond {
			t.Errorf("%s: the next one waits %v", name, wait)
		}
	}
}

// A high limit holds as well, and costs a look at the clock for every thousand messages.
func TestHighPublishRate(t *testing.T) {
	var in incoming
	limits := Limits{PublishRate: 1_000_000}
	now, n, looks := time.Now(), 1, 0
	for !in.countPublish(limits.publishCost(1), func() time.Time { looks++; return now }) {
		n++
	}
	if n != 1_001_000 || looks != 1001 {
		t.Errorf("message %d was held back, after %d looks at the clock", n, looks)
	}
}

// A client that publishes more than it may is held back, and loses nothing.
func TestPace(t *testing.T) {
	b := newBroker(t, func(b *broker) { b.limits.PublishRate = 500 })
	sub, _ := b.connect(mqtt.V5, "sub")
	sub.subscribe("t", 0)
	pub, _ := b.connect(mqtt.V5, "pub")
	for range 600 {
		pub.publish("t", "x", 0, 0)
	}
	for range 600 {
		sub.wantPublish("t", "x", 0)
	}
}
