package config

import "strings"

// autoQuota represents the value "auto" of maxConnPerAddress and maxConnPerUser, which means that
// the quota is derived from maxConn.
const autoQuota = -1

// minAutoQuota is the lowest automatic quota. It exempts small installations, where one load
// balancer or one user may legitimately use all of maxConn.
const minAutoQuota = 90_000

// quotas parses a number of connections or "auto".
func quotas() kind[int] {
	number := ints(0, 100_000_000)
	return kind[int]{
		allowed: number.allowed + ", or auto",
		parse: func(s string) (int, error) {
			if strings.EqualFold(s, "auto") {
				return autoQuota, nil
			}
			return number.parse(s)
		},
		format: func(n int) string {
			if n == autoQuota {
				return "auto"
			}
			return number.format(n)
		},
	}
}

// ConnectionQuotas returns the maximum number of connections per address and per user. 0 means that
// only maxConn applies.
func (c *Config) ConnectionQuotas() (address, user int) {
	auto := max(c.Connections.Max/10*9, minAutoQuota)
	if auto >= c.Connections.Max {
		auto = 0
	}
	address, user = c.Quotas.AddressConnections, c.Quotas.UserConnections
	if address == autoQuota {
		address = auto
	}
	switch {
	case user != autoQuota:
	case c.Auth.Username != "": // the whole fleet may share this user
		user = 0
	default:
		user = auto
	}
	return address, user
}
