package auth

import (
	"slices"
	"testing"
)

func TestTwoPrincipals(t *testing.T) {
	fleet, anonymous := &Signature{Username: "fleet"}, &Anonymous{}
	for name, c := range map[string]struct {
		methods []Authenticator // one for each listener
		want    int
	}{
		"anonymous":                   {[]Authenticator{anonymous, anonymous}, 1},
		"trusted names":               {[]Authenticator{&Anonymous{TrustUsername: true}}, 2},
		"a signature":                 {[]Authenticator{fleet, NewPasswordFile(&Passwords{})}, 1},
		"one name with two methods":   {[]Authenticator{fleet, &SingleUser{Username: "fleet"}}, 1},
		"a signature and the unnamed": {[]Authenticator{fleet, anonymous}, 2},
		"certificates":                {[]Authenticator{&Certificate{}}, 2},
		"tokens":                      {[]Authenticator{&Token{}}, 2},
	} {
		var chains []*Chain
		for _, m := range c.methods {
			chains = append(chains, NewChain(Method{Authenticator: m}))
		}
		if got := slices.Compact(TwoPrincipals(chains)); len(got) != c.want {
			t.Errorf("%s: got %q, want %d principals", name, got, c.want)
		}
	}
}
