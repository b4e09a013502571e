package auth

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func logInAsPump(c *Chain, password string) (Identity, Result) {
	return c.Authenticate(&Request{HasUsername: true, Username: "pump", HasPassword: true, Password: []byte(password)})
}

func TestStoredUserTakesOverFromFile(t *testing.T) {
	imported, err := HashPassword("leaked", 1)
	testutil.Must(t, err)
	_, rotated := GeneratePassword()
	list := userMap{}
	chain := NewChain(Method{LoginUsers, NewUsers(list, "")}, Method{LoginFile, fileWith(t, imported)})
	who, result := logInAsPump(chain, "leaked")
	if result != Allowed || !who.Listed || chain.Stats().File.Load() != 1 {
		t.Fatalf("result %d: %+v", result, who)
	}
	for i, tt := range []struct {
		stored     []string
		valid, old bool
	}{
		{nil, true, false},
		{[]string{imported}, true, false},
		{[]string{rotated, imported}, true, true},
		{[]string{rotated}, false, false},
	} {
		list["pump"] = tt.stored
		if who.StillValid() != tt.valid || who.IsOld() != tt.old {
			t.Errorf("row %d: valid=%t, old=%t", i, who.StillValid(), who.IsOld())
		}
	}

	who, result = logInAsPump(chain, "leaked")
	if result != WrongPassword || !strings.Contains(who.Err.Error(), "file has this user too") {
		t.Errorf("result %d: %v", result, who.Err)
	}
	if hint := HintOf(who.Err, ""); !strings.Contains(hint, "users show") || strings.Contains(hint, "users set") {
		t.Errorf("the hint is %q", hint)
	}
}

func TestFileTakesOverFromStoredUser(t *testing.T) {
	password, stored := GeneratePassword()
	other, err := HashPassword("other", 1)
	testutil.Must(t, err)
	file := NewPasswordFile(&Passwords{})
	chain := NewChain(Method{LoginFile, file}, Method{LoginUsers, NewUsers(userMap{"pump": {stored}}, "")})
	who, _ := logInAsPump(chain, password)
	if p := chain.PrecedenceOf("pump"); !who.StillValid() || !p.AcceptsStored || p.Other.Name != "" {
		t.Errorf("before: %+v", p)
	}
	changed := file.Reload(fileWith(t, other).current.Load())
	if p := chain.PrecedenceOf("pump"); who.StillValid() || p.AcceptsStored || p.Other.Name != LoginFile || len(changed) != 1 {
		t.Errorf("after %q have changed: %+v", changed, p)
	}
}
