package auth

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// fixedResult is a method that gives every client the same answer.
type fixedResult Result

func (f fixedResult) Authenticate(*Request) (Identity, Result) { return Identity{}, Result(f) }

// A client that the unread list might have admitted must not be told that its password is wrong,
// because many devices then stop retrying.
func TestChainWithUnavailableUsers(t *testing.T) {
	for _, tt := range []struct {
		later []Result
		want  Result
	}{
		{nil, UsersUnavailable},
		{[]Result{NotKnown}, UsersUnavailable},
		{[]Result{WrongPassword}, UsersUnavailable},
		{[]Result{HookDenied, Allowed}, UsersUnavailable},
		{[]Result{Busy}, Busy},
		{[]Result{Allowed}, Allowed},
		{[]Result{NotKnown, Allowed}, Allowed},
	} {
		methods := []Method{{LoginUsers, NewUsers(userMap(nil), "")}}
		for _, m := range tt.later {
			methods = append(methods, Method{LoginHTTP, fixedResult(m)})
		}
		if _, got := logInAsPump(NewChain(methods...), "s3cret"); got != tt.want {
			t.Errorf("later methods answer %v: got %v, want %v", tt.later, got, tt.want)
		}
	}
}

// Under overload, an unknown user gets the same answer as a known one. A client without a user name
// has nothing to learn, so it is refused without a turn.
func TestOverloadDoesNotRevealUsers(t *testing.T) {
	slow := vectors()["scram"]
	file, users := fileWith(t, slow), NewUsers(userMap{"pump": {slow}, "slow": {slow}}, "")
	for name, a := range map[string]Authenticator{
		"file": file, "file in a chain": NewChain(Method{LoginFile, file}),
		"users": users, "users in a chain": NewChain(Method{LoginUsers, users}),
	} {
		for login, want := range map[string]Result{"pump:wrong": Busy, "nobody:wrong": Busy, "": NotKnown} {
			r := request("c", login)
			r.Gone = func() bool { return true }
			if who, got := a.Authenticate(r); got != want || (got == Busy && who.Err != nil) {
				t.Errorf("%s, %q: got %v and %v, want %v", name, login, got, who.Err, want)
			}
		}
	}
}

// The ACL files that bound an offline session are those of the listeners that may admit its user.
func TestMayAdmit(t *testing.T) {
	hash := vectors()["sha"]
	everyone := []string{"", "pump", "fleet", "home", "other"}
	methods := map[string]struct {
		Authenticator
		admits []string
	}{
		"anonymous":    {&Anonymous{}, []string{""}},
		"trusting":     {&Anonymous{TrustUsername: true}, everyone},
		"file":         {fileWith(t, hash), []string{"pump"}},
		"users":        {NewUsers(userMap{"other": {hash}, "fleet": {hash}}, "fleet"), []string{"other"}},
		"unread users": {NewUsers(userMap(nil), "fleet"), []string{"pump", "home", "other"}},
		"signature":    {&Signature{Username: "fleet"}, []string{"fleet"}},
		"single user":  {&SingleUser{Username: "home"}, []string{"home"}},
		"certificate":  {&Certificate{}, everyone[1:]},
		"function":     {LoginBy(func(context.Context, *Request) error { return nil }), everyone},
		"token":        {&Token{}, everyone},
	}
	for a, first := range methods {
		for b, second := range methods {
			chain := NewChain(Method{a, first.Authenticator}, Method{b, second.Authenticator})
			for _, principal := range everyone {
				want := slices.Contains(first.admits, principal) || slices.Contains(second.admits, principal)
				wantRules := a == "token" || b == "token"
				if admits, withRules := chain.MayAdmit(principal); admits != want || withRules != wantRules {
					t.Errorf("%s and %s: MayAdmit(%q) = %t, %t", a, b, principal, admits, withRules)
				}
			}
			if names := chain.MethodNames(); !slices.Equal(names, []string{a, b}) {
				t.Errorf("%s and %s: the methods are %q", a, b, names)
			}
		}
	}
}

// The log must not send an operator to a method that has nothing to do with the refusal.
// Here, the list leaves the name "deleted" to the other methods.
func TestRefusalNamesOnlyTheRelevantMethods(t *testing.T) {
	hash := vectors()["sha"]
	chain := NewChain(
		Method{LoginCertificate, &Certificate{Name: CommonName}},
		Method{LoginUsers, NewUsers(userMap{"pump": {hash}}, "deleted")},
		Method{LoginFile, NewPasswordFile(mustParse(t, "ann:"+hash))},
	)
	for login, want := range map[string]string{
		"pump:wrong":    "the password is wrong or has been replaced",
		"nobody:wrong":  "certificate: no client certificate; users: no such user; file: no such user",
		"deleted:wrong": "certificate: no client certificate; file: no such user",
		"":              "certificate: no client certificate; file: no user name",
	} {
		if who, _ := chain.Authenticate(request("c", login)); who.Err == nil || who.Err.Error() != want {
			t.Errorf("%q: got %v, want %s", login, who.Err, want)
		}
	}
	for _, name := range []string{"nobody", "deleted"} {
		if _, who, _ := scramLogin(t, chain, &Request{}, name, "wrong", ""); errors.Is(who.Err, ErrUserDeleted) {
			t.Errorf("%s with SCRAM: %v", name, who.Err)
		}
	}
	if p := chain.PrecedenceOf("ann"); p.Other.Name != LoginFile || !p.AcceptsStored {
		t.Errorf("the precedence is %+v", p)
	}
}

// An empty field is not the same as a missing one, even if the configured value is empty.
func TestMissingCredentialsAreNotEmptyOnes(t *testing.T) {
	cheap, err := HashPassword("", 1)
	testutil.Must(t, err)
	slow, err := HashPassword("", 200)
	testutil.Must(t, err)
	for name, a := range map[string]Authenticator{
		"file":       fileWith(t, slow),
		"cheap hash": NewUsers(userMap{"pump": {cheap}}, ""),
		"slow hash":  NewUsers(userMap{"pump": {slow}}, ""),
	} {
		for _, login := range []string{"pump", "pump:", "pump"} { // the second fills the cache
			if _, got := a.Authenticate(request("c", login)); (got == Allowed) != strings.Contains(login, ":") {
				t.Errorf("%s, %q: %v", name, login, got)
			}
		}
	}

	password := Password("k", "c")
	nameless := &Request{ClientID: "c", HasPassword: true, Password: []byte(password)}
	for _, tt := range []struct {
		method Authenticator
		want   Result
	}{
		{&Signature{Keys: NewSignatureKeys("k")}, BadCredentials},
		{&Signature{Keys: NewSignatureKeys("k"), SkipOtherUsers: true}, NotKnown},
		{&SingleUser{Password: password}, NotKnown},
		{NewUsers(userMap(nil), "fleet"), NotKnown},
	} {
		if _, got := tt.method.Authenticate(nameless); got != tt.want {
			t.Errorf("%T without a user name: got %v, want %v", tt.method, got, tt.want)
		}
	}
}
