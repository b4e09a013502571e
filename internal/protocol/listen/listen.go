// Package listen opens listeners on the hosts that are given in the configuration. It also limits
// the connections of HTTP servers and handles the headers that proxies add.
package listen

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
)

const (
	allInterfaces = "*" // all interfaces
	// both loopback addresses, regardless of the hosts file [RFC 6761, 6.3]
	localhost = "localhost"
)

// ErrAbsent is matched by the error for a host that this machine does not have, or cannot resolve.
// That may change while the broker runs.
var ErrAbsent = errors.New("the address is not available")

type absentError struct{ error }

func (e absentError) Unwrap() []error { return []error{e.error, ErrAbsent} }

// Port is one port on several hosts. A host is an IP address, "*" for all interfaces, a name, or a
// network interface (see CutInterface). For a name, every address that it resolves to and that
// belongs to this machine is opened. Port "0" selects a free port, which is then used for all
// hosts.
type Port struct {
	hosts []string
	open  func(addr string) (net.Addr, error)
	log   *slog.Logger
	port  string
	done  map[string]bool // addresses that have been opened
	first net.Addr
}

// NewPort returns a Port that calls open once for each address.
func NewPort(hosts []string, port string, open func(addr string) (net.Addr, error), log *slog.Logger) *Port {
	return &Port{hosts: hosts, open: open, log: log, port: port, done: map[string]bool{}}
}

// Addr returns the first address that was opened, or nil.
func (p *Port) Addr() net.Addr { return p.first }

// FollowsInterface reports whether a host is a network interface, which can get further addresses
// at any time.
func (p *Port) FollowsInterface() bool { return slices.ContainsFunc(p.hosts, isInterface) }

func isInterface(host string) bool {
	_, _, ok := CutInterface(host)
	return ok
}

// Open opens the addresses that are not open yet. An absent host does not keep the others from
// being opened, and a later call tries it again. After an error, the listeners that were already
// opened stay open.
func (p *Port) Open(ctx context.Context) (absent error) {
	var remaining []string
	for _, host := range p.hosts {
		addrs, err := addresses(ctx, host)
		if err != nil {
			err = absentError{err}
		} else {
			err = p.host(host, addrs)
			if err != nil && !errors.Is(err, ErrAbsent) {
				return err
			}
		}
		absent = cmp.Or(absent, err)
		if err != nil || isInterface(host) {
			remaining = append(remaining, host)
		}
	}
	p.hosts = remaining
	return absent
}

// addresses returns the IP addresses of host.
func addresses(ctx context.Context, host string) ([]string, error) {
	switch family, name, isInterface := CutInterface(host); {
	case isInterface:
		return InterfaceAddresses(family, name)
	case host == allInterfaces:
		return []string{""}, nil
	case strings.EqualFold(host, localhost):
		return []string{"127.0.0.1", "::1"}, nil
	}
	// A mosquitto.conf can name an interface in place of a host, and it may appear only after boot.
	if addrs, err := InterfaceAddresses(allInterfaces, host); err == nil {
		return addrs, nil
	}
	addrs, err := net.DefaultResolver.LookupHost(ctx, host) // An IP address resolves to itself.
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", host, err)
	}
	return addrs, nil
}

func (p *Port) host(name string, addrs []string) error {
	var absent error
	found := false
	for _, a := range addrs {
		if p.done[a] {
			found = true
			continue
		}
		got, err := p.open(net.JoinHostPort(a, p.port))
		switch {
		case err == nil:
			found, p.done[a] = true, true
			p.opened(got)
		case isAbsent(err):
			absent = absentError{err}
		// This is not fatal, because the operator did not explicitly ask for this address.
		case found && strings.EqualFold(name, localhost) && errors.Is(err, errno.AddrInUse):
			p.log.Warn("port is in use by another program on one of the localhost addresses", "address", net.JoinHostPort(a, p.port),
				"hint", "clients that connect to localhost may reach that program; choose another port")
		default:
			return err
		}
	}
	if !found {
		return absent
	}
	return nil
}

func (p *Port) opened(addr net.Addr) {
	if p.first == nil {
		p.first = addr
	}
	if _, port, err := net.SplitHostPort(addr.String()); err == nil && p.port == "0" {
		p.port = port
	}
}

// isAbsent reports whether err means that this machine does not have the address, or does not
// support its address family.
func isAbsent(err error) bool {
	return errors.Is(err, errno.AddrNotAvailable) || errors.Is(err, errno.FamilyNotSupported)
}

type openerKey struct{}

// WithOpener returns a context in which TCP calls open instead of the operating system, unless open
// is nil.
func WithOpener(ctx context.Context, open func(addr string) (net.Listener, error)) context.Context {
	return context.WithValue(ctx, openerKey{}, open)
}

// TCP listens on addr, which has the form host:port. Package net treats 0.0.0.0 as all IPv4 and
// IPv6 interfaces, but here it means only IPv4.
func TCP(ctx context.Context, config *net.ListenConfig, addr string) (net.Listener, error) {
	if open, _ := ctx.Value(openerKey{}).(func(string) (net.Listener, error)); open != nil {
		return open(addr)
	}
	network := "tcp"
	if strings.HasPrefix(addr, "0.0.0.0:") {
		network = "tcp4"
	}
	return config.Listen(ctx, network, addr)
}
