package session

// DisconnectBanned disconnects all clients that match a ban.
func (m *Manager) DisconnectBanned() {
	for _, c := range m.allClients() {
		if fault := c.checkBans(c.id); fault != nil {
			c.login.endLogin(fault)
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
