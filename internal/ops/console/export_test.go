package console

// Routes returns the registered patterns, such as "GET /clients".
func (c *Console) Routes() []string { return c.routes }
