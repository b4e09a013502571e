package cluster

import (
	"context"
	"fmt"
)

// CheckAccess verifies that the account can use the topics that this node requires. It returns an
// error only if every broker denies access to every topic. In that case the access key is wrong or
// has no permissions, and it is better for the node to stay unready than to reject every client.
func (c *Cluster) CheckAccess(ctx context.Context, topics []string) error {
	var refused error
	for _, b := range c.Masters() {
		for _, topic := range topics {
			ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
			_, err := c.Client.MaxOffset(ctx, b.Addr(), topic, 0)
			cancel()
			if err == nil || !IsForbidden(err) {
				return nil
			}
			refused = fmt.Errorf(
				"broker %s denied access: check rocketmqAccessKey and rocketmqSecretKey, "+
					"and that the account may publish to and read from %s: %w", b.Name, topic, err)
		}
	}
	return refused
}
