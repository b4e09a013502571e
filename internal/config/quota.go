package config

import "strings"

// autoQuota is the value of maxConnPerAddress and maxConnPerUser that follows maxConn.
const autoQuota = -1

// leastAutoQuota keeps auto away from small installations: there one balancer or one user may well have all of maxConn.
const leastAutoQuota = 90_000

// quotas are numbers of connections, or auto.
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

// ConnectionQuotas returns how many connections one address and one user may have; 0: as many as all clients together.
func (c *Config) ConnectionQuotas() (address, user int) {
	auto := max(c.Connections.Max/10*9, leastAutoQuota)
	if auto >= c.Connections.Max {
		auto = 0
	}
	address, user = c.Quotas.AddressConnections, c.Quotas.UserConnections
	if address == autoQuota {
		address = auto
	}
	switch {
	case user != autoQuota:
	case c.Auth.Username != "": // the signature has one user for the whole fleet
		user = 0
	default:
		user = auto
	}
	return address, user
}
