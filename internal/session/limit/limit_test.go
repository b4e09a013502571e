package limit

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

// A whole fleet may reconnect in one burst. After that, CONNECTs are limited to the configured
// rate.
func TestConnectRate(t *testing.T) {
	now := time.Now()
	var u usage
	n := 0
	for u.allowConnect(now, 10) {
		n++
	}
	if n != 1000 {
		t.Errorf("the burst allowed %d CONNECTs, want 1000", n)
	}
	if !u.allowConnect(now.Add(100*time.Millisecond), 10) || u.allowConnect(now.Add(150*time.Millisecond), 10) {
		t.Error("want exactly one more CONNECT to be allowed after 100 ms")
	}
}

// IPv6 addresses are counted per /64 network. An IPv4 address is counted as one address, even if it
// is IPv4-mapped.
func TestNetwork(t *testing.T) {
	for addr, want := range map[string]string{
		"192.0.2.1:1":             "192.0.2.1",
		"[::ffff:192.0.2.1]:1":    "192.0.2.1",
		"[2001:db8:1:2:3::4]:1":   "2001:db8:1:2::",
		"[fe80::1%eth0]:1":        "fe80::",
		"[2001:db8:1:2:ffff::]:1": "2001:db8:1:2::",
	} {
		if got := Network(netip.MustParseAddrPort(addr)); got.String() != want {
			t.Errorf("%s is counted under %v, want %s", addr, got, want)
		}
	}
}

// Addresses are evicted after a long idle time, or earlier if there are too many, but never while
// they have connections.
func TestAddressesAreForgotten(t *testing.T) {
	var g Connections
	now := time.Now()
	at := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}) }
	trackUsage(&g.addresses, at(0), now).connections = 1
	for i := range maxTracked + 1000 {
		trackUsage(&g.addresses, at(i), now)
	}
	if n := len(g.addresses); n > maxTracked {
		t.Errorf("%d addresses are remembered", n)
	}
	g.Prune(now.Add(idleAfter + time.Second))
	if n := len(g.addresses); n != 1 || g.addresses[at(0)] == nil {
		t.Errorf("%d addresses remain after pruning, want only the connected one", n)
	}
}

// A client may publish one second's quota in a burst, and is then limited to the configured rate.
func TestPublishRate(t *testing.T) {
	for name, c := range map[string]struct {
		messages int
		bytes    int64
		size     int
	}{
		"messages":                       {50, 0, 1},
		"bytes":                          {0, 5000, 100},
		"both limits, messages stricter": {50, 10_000, 100},
		"both limits, bytes stricter":    {100, 5000, 100},
	} {
		var in Bucket
		now, n := time.Now(), 0
		for !in.Take(PublishCost(c.size, c.messages, c.bytes), func() time.Time { return now }) {
			n++
		}
		if n != 50 {
			t.Errorf("%s: the burst allowed %d messages, want 50", name, n)
		}
		if wait := in.due.Sub(now).Round(time.Millisecond); wait != 20*time.Millisecond {
			t.Errorf("%s: the next message waits %v, want 20ms", name, wait)
		}
	}
}

// A high rate limit is also enforced, and reads the clock only once per thousand messages.
func TestHighPublishRate(t *testing.T) {
	var in Bucket
	now, n, reads := time.Now(), 1, 0
	for !in.Take(PublishCost(1, 1_000_000, 0), func() time.Time { reads++; return now }) {
		n++
	}
	if n != 1_001_000 || reads != 1001 {
		t.Errorf("message %d was throttled, after %d clock reads", n, reads)
	}
}

// The number of remembered client IDs stays bounded, however many takeovers there are.
func TestTakeoversAreBounded(t *testing.T) {
	var tw Takeovers
	now := time.Now()
	for i := range 3 * maxTakeovers {
		tw.Record(strings.Repeat("x", i%100)+string(rune(i+1000)), now)
	}
	if len(tw.last) > maxTakeovers {
		t.Errorf("%d client IDs are remembered", len(tw.last))
	}
}

func TestOldTakeoversAreForgotten(t *testing.T) {
	var tw Takeovers
	now := time.Now()
	tw.Record("old", now)
	tw.Record("recent", now.Add(takeoverWindow/2))
	tw.Record("new", now.Add(takeoverWindow))
	if len(tw.last) != 2 {
		t.Errorf("remembered: %v", tw.last)
	}
}
