package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// checkSessionLimit returns an error if there is no room for the session that p asks for.
func (c *Client) checkSessionLimit(p *mqtt.Connect, stored *store.Session) *mqtt.Error {
	limits := &c.m.opts.Limits
	if stored == nil && limits.expiry(p.SessionExpiry) != 0 && c.m.opts.Store.CountSessions() >= limits.Sessions {
		return &mqtt.Error{
			Code: mqtt.QuotaExceeded, Reason: tooManySessions,
			LogFields: []any{
				"limit", limits.Sessions, "key", "maxSessions",
				"hint", "raise maxSessions, or delete unused sessions with rocketmqtt sessions delete --offline",
			},
		}
	}
	return nil
}
