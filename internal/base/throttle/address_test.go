package throttle

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// fail logs n lines for an address. All addresses use the same client ID, as scanners do.
func fail(l *Logger, address string, n int) {
	for range n {
		l.LogByAddress(slog.LevelWarn, netip.MustParseAddr(address), "refused", "client", "tool")
	}
}

func TestBurstPerAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newTest(slog.LevelInfo)
		for range 2 {
			for _, address := range []string{"192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2", "fe80::1%eth0"} {
				fail(l, address, 5*burst)
				if n := lines(out); n != burst {
					t.Errorf("%s logged %d lines", address, n)
				}
			}
			fail(l, "::ffff:192.0.2.1", 1)
			if n := lines(out); n != 0 {
				t.Errorf("another form of an address logged %d lines", n)
			}
			<-time.After(subjectWindow)
		}
	})
}

func TestFullAddressTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newTest(slog.LevelInfo)
		for i := range 1000 {
			fail(l, fmt.Sprintf("2001:db8::%x", i), burst)
		}
		if n := lines(out); n != maxNetworkAddresses*burst {
			t.Errorf("one IPv6 network logged %d lines", n)
		}
		fail(l, "192.0.2.1", 1)
		if got, want := takeOutput(out), "similar=9750 untracked=9750\n"; !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want %q at the end", got, want)
		}

		for i := range 1000 {
			fail(l, fmt.Sprintf("2001:db8:1:%x::1", i), burst)
		}
		if n, want := lines(out), (maxAddresses-maxNetworkAddresses-1)*burst; n != want {
			t.Errorf("many networks logged %d lines, want %d", n, want)
		}
		fail(l, "192.0.2.1", burst)
		if n := lines(out); n != burst-1 {
			t.Errorf("an address in the table logged %d more lines", n)
		}

		<-time.After(time.Second)
		fail(l, "192.0.2.2", burst)
		if n := lines(out); n != 1 {
			t.Errorf("an address without room logged %d lines of the shared allowance", n)
		}
	})
}
