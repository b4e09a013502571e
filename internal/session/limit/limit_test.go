package limit

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

// A fleet may come back at once; then connects come at the rate that is allowed.
func TestConnectRate(t *testing.T) {
	now := time.Now()
	var u usage
	n := 0
	for u.allowConnect(now, 10) {
		n++
	}
	if n != 1000 {
		t.Errorf("%d connects came at once, want 1000", n)
	}
	if !u.allowConnect(now.Add(100*time.Millisecond), 10) || u.allowConnect(now.Add(150*time.Millisecond), 10) {
		t.Error("after a tenth of a second one more may come, and only one")
	}
}

// A host has a whole network of IPv6, and one address of IPv4 however it is written.
func TestNetwork(t *testing.T) {
	for addr, want := range map[string]string{
		"192.0.2.1:1":             "192.0.2.1",
		"[::ffff:192.0.2.1]:1":    "192.0.2.1",
		"[2001:db8:1:2:3::4]:1":   "2001:db8:1:2::",
		"[fe80::1%eth0]:1":        "fe80::",
		"[2001:db8:1:2:ffff::]:1": "2001:db8:1:2::",
	} {
		if got := network(netip.MustParseAddrPort(addr)); got.String() != want {
			t.Errorf("%s is counted under %v, want %s", addr, got, want)
		}
	}
}

// Addresses are forgotten when they have done nothing for long, and earlier when there are very many; never while they have connections.
func TestAddressesAreForgotten(t *testing.T) {
	var g Connections
	now := time.Now()
	at := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}) }
	track(&g.addresses, at(0), now).connections = 1
	for i := range maxTracked + 1000 {
		track(&g.addresses, at(i), now)
	}
	if n := len(g.addresses); n > maxTracked {
		t.Errorf("%d addresses are remembered", n)
	}
	g.Prune(now.Add(idleAfter + time.Second))
	if n := len(g.addresses); n != 1 || g.addresses[at(0)] == nil {
		t.Errorf("%d addresses are left", n)
	}
}

// A client may publish a second's worth at once, then as much as comes in its time.
func TestPublishRate(t *testing.T) {
	for name, c := range map[string]struct {
		messages int
		bytes    int64
		size     int
	}{
		"messages":             {50, 0, 1},
		"bytes":                {0, 5000, 100},
		"both, messages first": {50, 10_000, 100},
		"both, bytes first":    {100, 5000, 100},
	} {
		var in Bucket
		now, n := time.Now(), 0
		for !in.Take(PublishCost(c.size, c.messages, c.bytes), func() time.Time { return now }) {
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
	var in Bucket
	now, n, looks := time.Now(), 1, 0
	for !in.Take(PublishCost(1, 1_000_000, 0), func() time.Time { looks++; return now }) {
		n++
	}
	if n != 1_001_000 || looks != 1001 {
		t.Errorf("message %d was held back, after %d looks at the clock", n, looks)
	}
}

// However many client ids go from one connection to another, few are remembered.
func TestTwinsAreBounded(t *testing.T) {
	var tw Takeovers
	now := time.Now()
	for i := range 3 * maxTakeovers {
		tw.Record(strings.Repeat("x", i%100)+string(rune(i+1000)), now)
	}
	if len(tw.last) > maxTakeovers {
		t.Errorf("%d are remembered", len(tw.last))
	}
}
