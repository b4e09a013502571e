package config

import "testing"

// By default one address or user leaves a tenth of maxConn to the others. A small installation, and a fleet with the signature's one user, may have all of it.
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
			t.Errorf("%v: %d of an address, %d of a user; want %d and %d", tc.set, address, user, tc.address, tc.user)
		}
	}
}
