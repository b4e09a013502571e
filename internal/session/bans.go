package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// checkBans returns an error if clientID, the user or the address is banned. The reason of the ban
// is for operators, so it is logged and not sent.
func (c *Client) checkBans(clientID string) *mqtt.Error {
	b := c.m.opts.Bans.Check(clientID, c.principal, c.peer.Addr.Addr())
	if b == nil {
		return nil
	}
	return &mqtt.Error{Code: mqtt.Banned, Reason: "the client is banned", Facts: []any{"ban", string(b.Kind) + " " + b.Value, "note", b.Reason}}
}

// DisconnectBanned ends the connections that a ban matches.
func (m *Manager) DisconnectBanned() {
	for _, c := range m.allClients() {
		if fault := c.checkBans(c.id); fault != nil {
			c.endLogin(fault)
		}
	}
}

func (c *Client) countFlapping() {
	switch banned, err := c.m.opts.Flapping.Connected(c.id); {
	case err != nil:
		c.m.log.Warn("failed to ban a flapping client", "client", c.id, "err", err)
	case banned:
		c.m.log.Warn("banned a flapping client", "client", c.id, "address", c.peer.Addr, "key", "flappingLimit")
	}
}
