package auth

import "testing"

func TestSingleUser(t *testing.T) {
	chain := NewChain(Method{LoginPassword, &SingleUser{Username: "home", Password: "pw"}})
	for _, tt := range []struct {
		user, password string
		want           Result
	}{
		{"home", "pw", Allowed},
		{"home", "pw\x00", WrongPassword},
		{"home", "PW", WrongPassword},
		{"home", "", WrongPassword},
		{"home", Password("pw", "lamp"), WrongPassword},
		{"Home", "pw", NotKnown},
		{"", "pw", NotKnown},
		{"", "", NotKnown},
	} {
		who, got := chain.Authenticate(&Request{
			ClientID: "lamp", HasUsername: tt.user != "", Username: tt.user, HasPassword: tt.password != "", Password: []byte(tt.password),
		})
		if got != tt.want || (who.Principal == "home") != (got == Allowed) || who.OwnsClientID {
			t.Errorf("%q, %q: got %v and %+v, want %v", tt.user, tt.password, got, who, tt.want)
		}
		if hint := HintOf(who.Err, ""); got == WrongPassword && hint != singleUserHint {
			t.Errorf("the hint is %q", hint)
		}
	}
	if s := chain.Stats(); s.File.Load() != 1 || s.Anonymous.Load() != 0 {
		t.Errorf("counted %d logins by password and %d anonymous ones", s.File.Load(), s.Anonymous.Load())
	}
	for name, want := range map[string]bool{"home": true, "other": false, "": false} {
		if admits, withRules := chain.MayAdmit(name); admits != want || withRules {
			t.Errorf("MayAdmit(%q) = %t, %t", name, admits, withRules)
		}
	}
	if _, got := (&SingleUser{Username: "home"}).Authenticate(&Request{HasUsername: true, Username: "home"}); got == Allowed {
		t.Error("an empty password was accepted")
	}
}
