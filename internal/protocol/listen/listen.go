// Package listen opens ports on hosts as people write them in a configuration.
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
	every     = "*"         // all interfaces
	localhost = "localhost" // both loopback addresses, whatever the machine's files say of the name [RFC 6761, 6.3]
)

// Hosts has open listen on one port of each host: an IP address, a name, which stands for those of its addresses that this machine has, or "*" for all
// interfaces. Port "0" is any free one, the same on all. It returns the first address that open returned; after an error, what was opened stays open.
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

// addresses are those that host stands for.
func addresses(ctx context.Context, host string) ([]string, error) {
	switch {
	case host == every:
		return []string{""}, nil
	case strings.EqualFold(host, localhost):
		return []string{"127.0.0.1", "::1"}, nil
	}
	addrs, err := net.DefaultResolver.LookupHost(ctx, host) // an address is itself
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", host, err)
	}
	return addrs, nil
}

type opening struct {
	open  func(addr string) (net.Addr, error)
	log   *slog.Logger
	port  string
	done  map[string]bool // addresses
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
		case found && strings.EqualFold(name, localhost) && errors.Is(err, syscall.EADDRINUSE): // by default nobody asked for this address
			o.log.Warn("another program has this port on an address of localhost", "address", net.JoinHostPort(a, o.port),
				"hint", "clients that connect to localhost may reach that program: choose another port")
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

// isAbsent says that this machine does not have the address, or nothing of its kind.
func isAbsent(err error) bool {
	return errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT)
}

// TCP listens on addr, host:port. The net package takes 0.0.0.0 for all interfaces with IPv6 too; here it means IPv4 alone.
func TCP(ctx context.Context, config *net.ListenConfig, addr string) (net.Listener, error) {
	network := "tcp"
	if strings.HasPrefix(addr, "0.0.0.0:") {
		network = "tcp4"
	}
	return config.Listen(ctx, network, addr)
}
