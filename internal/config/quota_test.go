package config

import "testing"

// By default, one address or user must leave 10% of maxConn for the others. Small installations are
// exempt, and so is the single user of signature authentication.
func TestConnectionQuotas(t *testing.T) {
	for _, tc := range []struct {
		set           []string
		address, user int
	}{
		{nil, 90_000, 90_000},
		{[]string{"maxConn=1000000", "maxConnPerUser=Auto"}, 900_000, 900_000},
		{[]string{"maxConn=95000"}, 90_000, 90_000},
		{[]string{"maxConn=10"}, 0, 0},
		{[]string{"username=fleet", "secretKey=k"}, 90_000, 0},
		{[]string{"username=fleet", "secretKey=k", "maxConnPerUser=5", "maxConnPerAddress=0"}, 0, 5},
	} {
		c, _ := mustLoad(t, Options{Set: tc.set})
		if address, user := c.ConnectionQuotas(); address != tc.address || user != tc.user {
			t.Errorf("%v: got %d per address and %d per user, want %d and %d", tc.set, address, user, tc.address, tc.user)
		}
	}
}
