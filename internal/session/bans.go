package session

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// DisconnectBanned disconnects all clients that match a ban.
func (m *Manager) DisconnectBanned() {
	for _, c := range m.allClients() {
		if fault := c.checkBans(c.id); fault != nil {
			c.login.endLogin(fault)
		}
	}
}

// EndPurged disconnects the clients under a ban with Purge, and waits until their connections have
// ended, so that they can publish nothing more.
func (m *Manager) EndPurged(ctx context.Context) error {
	var ending []*Client
	for _, c := range m.allClients() {
		if fault := c.checkBans(c.id); fault != nil && m.opts.Bans.Purges(c.id, c.principal) {
			c.login.endLogin(fault)
			ending = append(ending, c)
		}
	}
	for _, c := range ending {
		select {
		case <-c.whenGone():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// DiscardPurgedWill discards the will in a client's stored session, if a ban with Purge matches the
// session. It leaves the will of a client that is connected to another node to that node.
func (m *Manager) DiscardPurgedWill(client string) error {
	s, err := m.opts.Store.Load(client)
	if err != nil || s == nil || s.Will == nil || s.ConnectedElsewhere || !m.purgesWill(client, s.Principal, s.Will) {
		return err
	}
	return m.append(&store.Message{Client: client, Will: true, WillID: s.Will.ID, Withdrawn: true}, false)
}

// purgesWill reports whether a ban with Purge applies to a will, and if so records the drop.
func (e *env) purgesWill(client, principal string, w *store.Will) bool {
	if !e.opts.Bans.Purges(client, principal) {
		return false
	}
	e.stats.Rejected[RejectedDenied].Add(1)
	e.log.Warn("dropped a will message because its client is banned with purge", "client", client, "user", principal, "topic", w.Topic)
	return true
}

func (c *Client) countFlapping() {
	if c.m.IsDiskSlow() {
		return
	}
	switch banned, err := c.m.opts.Flapping.Connected(c.id); {
	case err != nil:
		c.m.log.Warn("failed to ban a flapping client", "client", c.id, "err", err)
	case banned:
		c.m.log.Warn("banned a flapping client", "client", c.id, "address", c.peer.Addr, "key", "flappingLimit")
	}
}
