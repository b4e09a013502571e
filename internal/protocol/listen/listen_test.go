package listen

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// fakeOpener records the addresses that it is asked to open. Opening an address that is listed in
// the fails field returns an error.
type fakeOpener struct {
	addrs []string
	fails map[string]error
}

func (a *fakeOpener) open(addr string) (net.Addr, error) {
	a.addrs = append(a.addrs, addr)
	if err := a.fails[addr]; err != nil {
		return nil, fmt.Errorf("listen: %w", os.NewSyscallError("bind", err))
	}
	tcp, err := net.ResolveTCPAddr("tcp", addr)
	if err == nil && tcp.Port == 0 {
		tcp.Port = 4000
	}
	return tcp, err
}

// Each address of a host is opened once, and all use the same port. Addresses that this machine
// does not have are skipped, as long as the host has another one.
func TestHosts(t *testing.T) {
	none, taken := syscall.EADDRNOTAVAIL, syscall.EADDRINUSE
	for _, tt := range []struct {
		name, hosts, port string
		fails             map[string]error
		want              string
		err               error
		logged            bool
	}{
		{"localhost", "localhost", "1883", nil, "127.0.0.1:1883 [::1]:1883", nil, false},
		{"any port", "localhost,127.0.0.2", "0", nil, "127.0.0.1:0 [::1]:4000 127.0.0.2:4000", nil, false},
		{"twice", "localhost,::1,LOCALHOST", "1", nil, "127.0.0.1:1 [::1]:1", nil, false},
		{"all", "*", "1", nil, ":1", nil, false},
		{"no IPv6 address", "localhost", "1", map[string]error{"[::1]:1": none}, "127.0.0.1:1 [::1]:1", nil, false},
		{"no IPv6", "localhost", "1", map[string]error{"[::1]:1": syscall.EAFNOSUPPORT}, "127.0.0.1:1 [::1]:1", nil, false},
		{"no IPv4", "localhost", "1", map[string]error{"127.0.0.1:1": none}, "127.0.0.1:1 [::1]:1", nil, false},
		{"neither", "localhost", "1", map[string]error{"127.0.0.1:1": none, "[::1]:1": none}, "127.0.0.1:1 [::1]:1", none, false},
		{"absent address", "127.0.0.1,10.9.9.9", "1", map[string]error{"10.9.9.9:1": none}, "127.0.0.1:1 10.9.9.9:1", none, false},
		{"absent first", "10.9.9.9,127.0.0.1", "1", map[string]error{"10.9.9.9:1": none}, "10.9.9.9:1 127.0.0.1:1", ErrAbsent, false},
		{"absent interface", "*%none0,127.0.0.1", "1", nil, "127.0.0.1:1", ErrAbsent, false},
		{"taken", "localhost", "1", map[string]error{"127.0.0.1:1": taken}, "127.0.0.1:1", taken, false},
		{"one address in use", "localhost", "1", map[string]error{"[::1]:1": taken}, "127.0.0.1:1 [::1]:1", nil, true},
		{"one explicit address in use", "127.0.0.1,::1", "1", map[string]error{"[::1]:1": taken}, "127.0.0.1:1 [::1]:1", taken, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var log strings.Builder
			a := fakeOpener{fails: tt.fails}
			err := NewPort(strings.Split(tt.hosts, ","), tt.port, a.open, slog.New(slog.NewTextHandler(&log, nil))).Open(t.Context())
			if got := strings.Join(a.addrs, " "); got != tt.want || !errors.Is(err, tt.err) || (err == nil) != (tt.err == nil) {
				t.Errorf("opened %s, error %v; want %s, %v", got, err, tt.want, tt.err)
			}
			if strings.Contains(log.String(), "port is in use by another program") != tt.logged {
				t.Errorf("logged %q", log.String())
			}
		})
	}
}

// 0.0.0.0 means only IPv4, so that :: can use the same port.
func TestIPv4Only(t *testing.T) {
	four, err := TCP(t.Context(), &net.ListenConfig{}, "0.0.0.0:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = four.Close() }()
	if ip := four.Addr().(*net.TCPAddr).IP; !slices.Equal(ip.To4(), net.IPv4zero.To4()) {
		t.Errorf("0.0.0.0 listens on %s", ip)
	}
}

// The error for a host that cannot be resolved includes its name.
func TestUnknownHost(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // Canceling avoids a real DNS query.
	if err := NewPort([]string{"broker.invalid"}, "1", (&fakeOpener{}).open, slog.New(slog.DiscardHandler)).Open(ctx); err == nil ||
		!strings.Contains(err.Error(), "broker.invalid") {
		t.Errorf("%v", err)
	}
}

// An interface is looked at again on each call, but no address is opened twice.
func TestInterface(t *testing.T) {
	devices, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	loopback := devices[slices.IndexFunc(devices, func(d net.Interface) bool { return d.Flags&net.FlagLoopback != 0 })]
	var a fakeOpener
	p := NewPort([]string{"0.0.0.0%" + loopback.Name}, "1", a.open, slog.New(slog.DiscardHandler))
	for range 2 {
		if err := p.Open(t.Context()); err != nil || !p.FollowsInterface() {
			t.Fatal(err)
		}
	}
	i := slices.Index(a.addrs, "127.0.0.1:1")
	if i < 0 || slices.Contains(a.addrs[i+1:], a.addrs[i]) || slices.Contains(a.addrs, "[::1]:1") {
		t.Errorf("opened %q", a.addrs)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel() // Canceling avoids a real DNS query.
	a = fakeOpener{}
	err = NewPort([]string{loopback.Name}, "1", a.open, slog.New(slog.DiscardHandler)).Open(ctx)
	if err != nil || !slices.Contains(a.addrs, "127.0.0.1:1") {
		t.Errorf("with the name alone: opened %q, %v", a.addrs, err)
	}
}
