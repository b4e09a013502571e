package operator

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

func hash(t *testing.T, password string) string {
	t.Helper()
	h, err := auth.HashPassword(password, 1)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func parse(t *testing.T, text string) *Users {
	t.Helper()
	u, err := ParseUsers([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// Each user gets the role on their line, and a user without a role is a viewer.
func TestUsers(t *testing.T) {
	text := fmt.Sprintf("# people\nalice:%s:operator\nbob:%s\n\nshop:%s:publisher\n", hash(t, "a"), hash(t, "b"), hash(t, "c"))
	a := NewAccounts(parse(t, text))
	here := netip.MustParseAddr("127.0.0.1")
	for _, c := range []struct {
		name, password string
		role           Role
		answer         LoginResult
	}{
		{"alice", "a", Operator, LoginOK},
		{"bob", "b", Viewer, LoginOK},
		{"shop", "c", Publisher, LoginOK},
		{"alice", "b", NoRole, LoginFailed},
		{"", "", NoRole, LoginFailed},
		{"eve", "a", NoRole, LoginFailed},
	} {
		who, _, outcome := a.LogIn(c.name, c.password, here)
		if who.Role != c.role || outcome != c.answer {
			t.Errorf("%s: %+v, %v", c.name, who, outcome)
		}
	}
	if got := parse(t, text).Names(Viewer); !slices.Equal(got, []string{"bob"}) {
		t.Errorf("viewers: %q", got)
	}
	if _, err := ParseUsers([]byte("alice:secret:operator")); err == nil {
		t.Error("a plain-text password was accepted")
	}
}

// A login becomes invalid when the user is removed, or when the password or role changes.
func TestReload(t *testing.T) {
	old, next := hash(t, "a"), hash(t, "b")
	for text, still := range map[string]bool{
		"alice:" + old + ":operator": true, "alice:" + old: false, "alice:" + next + ":operator": false, "bob:" + old: false,
	} {
		a := NewAccounts(parse(t, "alice:"+old+":operator"))
		_, stillValid, _ := a.LogIn("alice", "a", netip.Addr{})
		a.Reload(parse(t, text))
		if stillValid() != still {
			t.Errorf("after reloading %q, the login is valid: %v", text, stillValid())
		}
	}
}

// Repeated failures rate limit one address without affecting others.
func TestLoginRateLimit(t *testing.T) {
	a := NewAccounts(parse(t, "alice:"+hash(t, "a")))
	one, other := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	for range freeAttempts {
		if _, _, outcome := a.LogIn("alice", "x", one); outcome != LoginFailed {
			t.Fatal(outcome)
		}
	}
	if _, _, outcome := a.LogIn("alice", "a", one); outcome != LoginThrottled {
		t.Errorf("one attempt over the limit: %v", outcome)
	}
	if _, _, outcome := a.LogIn("alice", "a", other); outcome != LoginOK {
		t.Errorf("from another address: %v", outcome)
	}
}

// WithAdmin adds an operator, and fails if the file already has a user of that name.
func TestWithAdmin(t *testing.T) {
	b, err := WithAdmin([]byte("alice:"+hash(t, "a")), hash(t, "secret"))
	if err != nil {
		t.Fatal(err)
	}
	if who, _, outcome := NewAccounts(parse(t, string(b))).LogIn(Admin, "secret", netip.Addr{}); outcome != LoginOK ||
		who.Role != Operator {
		t.Errorf("%+v, %v", who, outcome)
	}
	if _, err := WithAdmin([]byte("admin:x"), hash(t, "secret")); err == nil {
		t.Error("a duplicate admin user was accepted")
	}
}
