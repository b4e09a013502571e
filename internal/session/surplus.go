package session

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
)

// Surplus is the devices that a drain moves to the other nodes. The caller decides when each batch
// is disconnected. Only HasUser and HasAddress are safe for concurrent use.
type Surplus struct {
	m        *Manager
	keep     int
	plan     batches
	unstored []*Client // disconnected, but not known to be stored

	users    map[string]bool
	networks map[netip.Addr]bool
}

// ChooseSurplus selects all but keep of the current devices, and divides them into one batch for
// each DrainStep of the given duration. New clients are still accepted.
func (m *Manager) ChooseSurplus(keep int, over time.Duration) *Surplus {
	devices, leaving := m.listDevices()
	devices = devices[:max(len(devices)-keep, 0)]
	s := &Surplus{
		m: m, keep: keep, plan: newBatches(devices, over), unstored: leaving,
		users: map[string]bool{}, networks: map[netip.Addr]bool{},
	}
	for _, c := range devices {
		s.users[c.principal], s.networks[limit.Network(c.peer.Addr)] = true, true
	}
	return s
}

// IsEmpty reports whether no batch is left.
func (s *Surplus) IsEmpty() bool { return len(s.plan.left) == 0 }

// DisconnectBatch disconnects the next batch as a shutdown would. It does not wait longer than
// drainWriteTimeout for the sessions to be stored.
func (s *Surplus) DisconnectBatch() {
	// Other devices may have left by themselves in the meantime.
	batch := s.plan.next()
	batch = batch[:min(len(batch), max(s.m.Connected()-s.keep, 0))]
	s.m.disconnectBatch(context.Background(), batch, nodeDraining)
	s.unstored = append(s.unstored, batch...)
}

// IsStored reports whether the ends of all connections that a drain has closed have been stored.
// That includes an earlier drain, so replacing a drain does not skip its wait.
func (s *Surplus) IsStored() bool {
	s.unstored = slices.DeleteFunc(s.unstored, func(c *Client) bool {
		select {
		case <-c.whenGone():
			return true
		default:
			return false
		}
	})
	return len(s.unstored) == 0
}

// HasUser reports whether one of the devices, moved or not, has logged in as the user.
func (s *Surplus) HasUser(name string) bool { return s.users[name] }

// HasAddress reports whether one of the devices, moved or not, shares its limits with an address.
func (s *Surplus) HasAddress(addr netip.AddrPort) bool { return s.networks[limit.Network(addr)] }

// CountDevices returns the number of connected clients that are not consumers.
func (m *Manager) CountDevices() int {
	s := m.Snapshot()
	return s.Connected - s.Consumers
}

// listDevices returns the persistent sessions first, because they miss nothing while they move.
// leaving has the devices that a drain has disconnected, and that still hold their client IDs.
func (m *Manager) listDevices() (devices, leaving []*Client) {
	var clean []*Client
	for _, c := range m.allClients() {
		c.mu.Lock()
		switch {
		case c.hasEnded() && c.ending.Reason == nodeDraining:
			leaving = append(leaving, c)
		case !c.isLive() || c.consumer() != nil:
		case c.expiry != 0:
			devices = append(devices, c)
		default:
			clean = append(clean, c)
		}
		c.mu.Unlock()
	}
	return append(devices, clean...), leaving
}
