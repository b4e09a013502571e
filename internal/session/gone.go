package session

// whenGone returns a channel that is closed once the end of the connection is written.
func (c *Client) whenGone() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.gone == nil {
		c.gone = make(chan struct{})
	}
	return c.gone
}

var closedChannel = func() chan struct{} {
	ch := make(chan struct{})
	close(ch)
	return ch
}()

func (c *Client) markGone() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.gone != nil {
		close(c.gone)
	}
	c.gone = closedChannel
}

// forget ends the claim of c.
func (m *Manager) forget(c *Client) {
	m.mu.Lock()
	if m.clients[c.id] == c {
		delete(m.clients, c.id)
	}
	m.mu.Unlock()
	c.markGone()
}
