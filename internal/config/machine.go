package config

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
)

// storelessSeed returns bridge.HostID.Seed. It has to be the same after a restart, and to differ
// between machines, between the brokers on one machine, and between the users of one hub.
func (l *loader) storelessSeed(b *Bridge) uint64 {
	text := fmt.Sprintln(machineID(), b.Username)
	if all := l.config.AllListeners(); len(all) > 0 {
		text += fmt.Sprintln(all[0].BindAddress, all[0].Port, all[0].Socket)
	}
	sum := sha256.Sum256([]byte(text))
	return binary.BigEndian.Uint64(sum[:]) | 1
}

// machineID returns a text that identifies this machine, or "". It prefers a hardware address,
// because /etc/machine-id is copied with a disk image, and changes at each boot on a read-only one.
func machineID() string {
	interfaces, _ := net.Interfaces() // without them, the file decides
	slices.SortFunc(interfaces, func(a, b net.Interface) int { return strings.Compare(a.Name, b.Name) })
	for _, i := range interfaces {
		const locallyAdministered = 2 // like the random addresses of virtual interfaces
		if a := i.HardwareAddr; len(a) == 6 && a[0]&locallyAdministered == 0 && !bytes.Equal(a, make([]byte, 6)) {
			return a.String()
		}
	}
	id, _ := os.ReadFile("/etc/machine-id") // many systems have none
	return string(id)
}
