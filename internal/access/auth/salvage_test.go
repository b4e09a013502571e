package auth

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestSalvagePasswords(t *testing.T) {
	hash, err := HashPassword("open", 1)
	testutil.Must(t, err)
	p, invalid := SalvagePasswords([]byte("ann:" + hash + "\nno colon\nbob:open\ntwice:" + hash + "\ntwice:" + hash +
		"\ncut:$7$\ncut:" + hash + "\nzoe:" + hash))
	if len(invalid) != 4 || invalid[0].Line != 2 || invalid[3].Line != 6 || p.Users() != 2 {
		t.Errorf("%d users, invalid lines %v", p.Users(), invalid)
	}
	f := NewPasswordFile(p)
	for user, want := range map[string]bool{"ann": true, "zoe": true, "bob": false, "twice": false, "cut": false} {
		_, result := f.Authenticate(&Request{HasUsername: true, Username: user, HasPassword: true, Password: []byte("open")})
		if (result == Allowed) != want {
			t.Errorf("%s: %v", user, result)
		}
	}
}

// The wrong file must not flood the log. The lines that are not reported still take effect.
func TestSalvageReportsOnlyTheFirstErrors(t *testing.T) {
	hash := vectors()["sha"]
	p, invalid := SalvagePasswords([]byte(strings.Repeat("bob:open\n", 50) + "ann:" + hash + "\nann\ntwice:" + hash + "\ntwice:" + hash))
	if f := NewPasswordFile(p); len(invalid) != maxLineErrors || p.Users() != 1 || !f.Has("ann") {
		t.Errorf("%d users, %d errors", p.Users(), len(invalid))
	}
}
