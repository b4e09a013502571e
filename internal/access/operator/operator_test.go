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

// Each user has the role of his line; who has none there may only look.
func TestUsers(t *testing.T) {
	text := fmt.Sprintf("# people\nalice:%s:operator\nbob:%s\n\nshop:%s:publisher\n", hash(t, "a"), hash(t, "b"), hash(t, "c"))
	a := NewAccounts(parse(t, text))
	here := netip.MustParseAddr("127.0.0.1")
	for _, c := range []struct {
		name, password string
		role           Role
		answer         Answer
	}{{"alice", "a", Operator, Welcome}, {"bob", "b", Viewer, Welcome}, {"shop", "c", Publisher, Welcome}, {"alice", "b", Nobody, Wrong}, {"", "", Nobody, Wrong}, {"eve", "a", Nobody, Wrong}} {
		who, _, answer := a.LogIn(c.name, c.password, here)
		if who.Role != c.role || answer != c.answer {
			t.Errorf("%s: %+v, %v", c.name, who, answer)
		}
	}
	if got := parse(t, text).Names(Viewer); !slices.Equal(got, []string{"bob"}) {
		t.Errorf("viewers: %q", got)
	}
	if _, err := ParseUsers([]byte("alice:secret:operator")); err == nil {
		t.Error("a password that is not hashed was taken")
	}
}

// A login does not hold any more when the user is gone, or has another password or role.
func TestRenew(t *testing.T) {
	old, next := hash(t, "a"), hash(t, "b")
	for text, still := range map[string]bool{"alice:" + old + ":operator": true, "alice:" + old: false, "alice:" + next + ":operator": false, "bob:" + old: false} {
		a := NewAccounts(parse(t, "alice:"+old+":operator"))
		_, holds, _ := a.LogIn("alice", "a", netip.Addr{})
		a.Renew(parse(t, text))
		if holds() != still {
			t.Errorf("after %q it holds: %v", text, holds())
		}
	}
}

// After some wrong tries an address has to wait; others need not.
func TestTries(t *testing.T) {
	a := NewAccounts(parse(t, "alice:"+hash(t, "a")))
	one, other := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	for range freeTries {
		if _, _, answer := a.LogIn("alice", "x", one); answer != Wrong {
			t.Fatal(answer)
		}
	}
	if _, _, answer := a.LogIn("alice", "a", one); answer != TooMany {
		t.Errorf("one more try: %v", answer)
	}
	if _, _, answer := a.LogIn("alice", "a", other); answer != Welcome {
		t.Errorf("from another address: %v", answer)
	}
}

// A password alone makes an operator, unless the file has one of that name.
func TestWithAdmin(t *testing.T) {
	b, err := WithAdmin([]byte("alice:"+hash(t, "a")), "secret")
	if err != nil {
		t.Fatal(err)
	}
	if who, _, answer := NewAccounts(parse(t, string(b))).LogIn(Admin, "secret", netip.Addr{}); answer != Welcome || who.Role != Operator {
		t.Errorf("%+v, %v", who, answer)
	}
	if _, err := WithAdmin([]byte("admin:x"), "secret"); err == nil {
		t.Error("there are two of them")
	}
}
