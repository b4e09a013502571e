package listen

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
)

// CutInterface splits a host that stands for the addresses of a network interface: "*%eth0" for all
// of them, and "0.0.0.0%eth0" or "::%eth0" for those of one family.
func CutInterface(host string) (family, name string, ok bool) {
	family, name, _ = strings.Cut(host, "%")
	return family, name, name != "" && (family == allInterfaces || family == "0.0.0.0" || family == "::")
}

// InterfaceAddresses returns the current addresses of a network interface. It is an error if there
// are none. See CutInterface for the arguments.
func InterfaceAddresses(family, name string) (all []string, err error) {
	device, err := net.InterfaceByName(name)
	if err != nil {
		return nil, fmt.Errorf("interface %s: %w", name, err)
	}
	networks, err := device.Addrs()
	for _, network := range networks {
		prefix, err := netip.ParsePrefix(network.String())
		a := prefix.Addr().Unmap()
		if a.Is6() && a.IsLinkLocalUnicast() {
			a = a.WithZone(name)
		}
		if err == nil && (family == allInterfaces || a.Is6() == (family == "::")) {
			all = append(all, a.String())
		}
	}
	if err == nil && all == nil {
		err = fmt.Errorf("interface %s has no address that the listener can use", name)
	}
	return all, err
}
