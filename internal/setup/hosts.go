package setup

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// lookupTimeout limits the wait for DNS, which a new machine may not have yet.
const lookupTimeout = time.Second

// maxNameLength is the limit of a DNS name (RFC 1035).
const maxNameLength = 253

// A last label that is a number would make a mistyped address pass as a name.
var dnsName = regexp.MustCompile(`^(\*\.)?([a-z0-9_][a-z0-9_-]{0,62}\.)*[0-9]*[a-z_][a-z0-9_-]{0,62}$`)

// ParseHost returns a DNS name or an IP address in the form that a certificate lists.
func ParseHost(text string) (string, error) {
	if addr, err := netip.ParseAddr(strings.Trim(text, "[] ")); err == nil && !addr.IsUnspecified() {
		return addr.WithZone("").Unmap().String(), nil
	}
	name := strings.ToLower(strings.TrimSuffix(strings.TrimSpace(text), "."))
	if len(name) > maxNameLength || !dnsName.MatchString(name) {
		return "", fmt.Errorf("%q: want the name or IP address that clients connect to, in ASCII and without a scheme or port", text)
	}
	return name, nil
}

// MachineHosts returns the addresses and names of this machine. The first is the most likely to
// work from another machine.
func MachineHosts() []string {
	hostname, _ := os.Hostname()          // the addresses are enough
	interfaces, _ := net.InterfaceAddrs() // so are the names
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	qualified, _ := net.DefaultResolver.LookupCNAME(ctx, hostname) // there may be none
	return listHosts(hostname, qualified, interfaces)
}

func listHosts(hostname, qualified string, interfaces []net.Addr) (hosts []string) {
	var v4, v6 []string
	for _, a := range interfaces {
		switch prefix, err := netip.ParsePrefix(a.String()); {
		case err != nil || !prefix.Addr().IsGlobalUnicast():
		case prefix.Addr().Is4():
			v4 = append(v4, prefix.Addr().String())
		default:
			v6 = append(v6, prefix.Addr().String())
		}
	}
	short, _, _ := strings.Cut(hostname, ".")
	names := []string{hostname, qualified, short}
	if short != "localhost" {
		names = append(names, short+".local") // multicast DNS
	}
	for _, text := range slices.Concat(v4, names, v6, []string{"localhost", "127.0.0.1", "::1"}) {
		if host, err := ParseHost(text); err == nil {
			hosts = Merge(hosts, []string{host})
		}
	}
	return hosts
}

// Merge returns the hosts of both lists, in order and without repetition.
func Merge(first, second []string) (hosts []string) {
	for _, host := range slices.Concat(first, second) {
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}
