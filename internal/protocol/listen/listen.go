// Package listen opens listeners on the hosts that are given in the configuration. It also limits
// the connections of HTTP servers and handles the headers that proxies add.
package listen

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"syscall"
)

const (
	allInterfaces = "*" // all interfaces
	// both loopback addresses, regardless of the hosts file [RFC 6761, 6.3]
	localhost = "localhost"
)

// Hosts calls open for the given port on each host. A host is an IP address, "*" for all
// interfaces, or a name. For a name, every address that it resolves to and that belongs to this
// machine is opened. Port "0" selects a free port, which is then used for all hosts. Hosts returns
// the first address that open returned. After an error, the listeners that were already opened stay
// open.
func Hosts(ctx context.Context, hosts []string, port string, open func(addr string) (net.Addr, error), log *slog.Logger) (net.Addr, error) {
	o := opening{open: open, log: log, port: port, done: map[string]bool{}}
	for _, host := range hosts {
		addrs, err := addresses(ctx, host)
		if err != nil {
			return o.first, err
		}
		if err := o.host(host, addrs); err != nil {
			return o.first, err
		}
	}
	return o.first, nil
}

// addresses returns the IP addresses of host.
func addresses(ctx context.Context, host string) ([]string, error) {
	switch {
	case host == allInterfaces:
		return []string{""}, nil
	case strings.EqualFold(host, localhost):
		return []string{"127.0.0.1", "::1"}, nil
	}
	addrs, err := net.DefaultResolver.LookupHost(ctx, host) // An IP address resolves to itself.
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", host, err)
	}
	return addrs, nil
}

type opening struct {
	open  func(addr string) (net.Addr, error)
	log   *slog.Logger
	port  string
	done  map[string]bool // addresses that have been opened
	first net.Addr
}

func (o *opening) host(name string, addrs []string) error {
	var absent error
	found := false
	for _, a := range addrs {
		if o.done[a] {
			found = true
			continue
		}
		got, err := o.open(net.JoinHostPort(a, o.port))
		switch {
		case err == nil:
			found, o.done[a] = true, true
			o.opened(got)
		case len(addrs) > 1 && isAbsent(err):
			absent = err
		// This is not fatal, because the operator did not explicitly ask for this address.
		case found && strings.EqualFold(name, localhost) && errors.Is(err, syscall.EADDRINUSE):
			o.log.Warn("port is in use by another program on one of the localhost addresses", "address", net.JoinHostPort(a, o.port),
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

func (o *opening) opened(addr net.Addr) {
	if o.first == nil {
		o.first = addr
	}
	if tcp, ok := addr.(*net.TCPAddr); ok && o.port == "0" {
		o.port = fmt.Sprint(tcp.Port)
	}
}

// isAbsent reports whether err means that this machine does not have the address, or does not
// support its address family.
func isAbsent(err error) bool {
	return errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT)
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
