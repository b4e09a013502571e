package session

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// checkBans returns an error if clientID or the address is banned, whoever the user may be.
func (l *link) checkBans(clientID string) *mqtt.Error {
	return banFault(l.policy.bans.Check(clientID, "", l.peer.Addr.Addr()))
}

// checkLoginBans returns an error if an authenticated client is banned.
func (l *link) checkLoginBans() *mqtt.Error {
	return banFault(l.policy.bans.CheckAuthenticated(l.id, l.principal, l.peer.Addr.Addr()))
}

// banFault returns the error for a ban, or nil if b is nil. The reason for the ban is meant for
// operators, so it is logged but not sent to the client.
func banFault(b *ban.Ban) *mqtt.Error {
	if b == nil {
		return nil
	}
	key, _, _ := b.CutUser()
	return &mqtt.Error{
		Code: mqtt.Banned, Reason: "the client is banned", LogFields: []any{"ban", string(key.Kind) + " " + key.Value, "note", b.Reason},
		Intended: b.By != ban.Automatic,
	}
}

// DisconnectBanned disconnects all clients that match a ban.
func (m *Manager) DisconnectBanned() {
	for _, c := range m.allClients() {
		if fault := c.checkLoginBans(); fault != nil {
			c.login.endLogin(fault)
		}
	}
}

// EndPurged disconnects the clients under a ban with Purge, and waits until their connections have
// ended, so that they can publish nothing more.
func (m *Manager) EndPurged(ctx context.Context) error {
	var ending []*Client
	for _, c := range m.allClients() {
		if fault := c.checkLoginBans(); fault != nil && m.opts.Bans.Purges(c.id, c.principal) {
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
	flapping := c.m.opts.Flapping
	if flapping == nil || c.m.IsDiskSlow() {
		return
	}

	var banned bool
	var err error
	if c.m.opts.IsolateUsers {
		banned, err = flapping.ConnectedAs(c.id, c.principal)
	} else {
		banned, err = flapping.Connected(c.id)
	}

	switch {
	case err != nil:
		c.m.log.Warn("failed to ban a flapping client", "client", c.id, "err", err)
	case banned:
		c.m.log.Warn("banned a flapping client", "client", c.id, "address", c.peer.Addr, "key", "flappingLimit", "user", c.principal)
	}
}
