package auth

import (
	"errors"
	"testing"

	"github.com/xdg-go/scram"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// userMap is a UserList, which is unavailable while it is nil.
type userMap map[string][]string

func (m userMap) Ready() bool                 { return m != nil }
func (m userMap) Count() int                  { return len(m) }
func (m userMap) Hashes(name string) []string { return m[name] }
func (m userMap) IsDeleted(name string) bool  { return name == "deleted" }
func (m userMap) DecoyHashes(uint64) []string { return m["slow"] }

func TestUsersInChain(t *testing.T) {
	generated, cheap := GeneratePassword()
	slow, err := HashPassword("chosen", 200)
	testutil.Must(t, err)
	passwords, err := ParsePasswords([]byte("both:" + slow))
	testutil.Must(t, err)
	chain := func(list userMap) *Chain {
		return NewChain(Method{LoginFile, NewPasswordFile(passwords)}, Method{LoginUsers, NewUsers(list, "fleet")},
			Method{LoginSignature, &Signature{Username: "fleet", Keys: NewSignatureKeys("key"), SkipOtherUsers: true}})
	}
	ready, unread := chain(userMap{"pump": {cheap, slow}, "slow": {slow}, "both": {cheap}, "fleet": {cheap}}), chain(nil)
	for i, tt := range []struct {
		chain          *Chain
		user, password string
		want           Result
		slowHashes     int
	}{
		{ready, "pump", generated, Allowed, 0},
		{ready, "pump", "chosen", Allowed, 1},
		{ready, "pump", "chosen", Allowed, 0},
		{ready, "both", "chosen", Allowed, 1},
		{ready, "fleet", Password("key", ""), Allowed, 0},
		// All refusals take equally long.
		{ready, "pump", "wrong", WrongPassword, 2},
		{ready, "both", generated, WrongPassword, 2},
		{ready, "fleet", generated, BadCredentials, 2},
		{ready, "nobody", "chosen", NotKnown, 2},
		{ready, "deleted", "chosen", NotKnown, 2},

		{unread, "pump", generated, UsersUnavailable, 0},
		{unread, "both", "wrong", WrongPassword, 1},
		{unread, "fleet", Password("key", ""), Allowed, 0},
	} {
		hashes := 0
		r := &Request{HasUsername: true, Username: tt.user, HasPassword: true, Password: []byte(tt.password)}
		r.Gone = func() bool { hashes++; return false }
		who, got := tt.chain.Authenticate(r)
		if got != tt.want || hashes != tt.slowHashes || (got == Allowed) != (who.Principal == tt.user) {
			t.Errorf("row %d: result %d as %q after %d slow hashes", i, got, who.Principal, hashes)
		}
		if errors.Is(who.Err, ErrUserDeleted) != (tt.user == "deleted") {
			t.Errorf("row %d: the error is %v", i, who.Err)
		}
	}
}

func TestImportedUserKeepsScram(t *testing.T) {
	text, err := HashScram("secret", minScramIterations)
	testutil.Must(t, err)
	rotated := []string{"a format of a newer node", vectors()["sha"], text}
	for want, list := range map[Result]userMap{
		Allowed: {"pump": rotated}, NoScram: {"pump": rotated[:2]}, WrongProof: {}, UsersUnavailable: nil,
	} {
		chain := NewChain(Method{LoginFile, NewPasswordFile(&Passwords{})}, Method{LoginUsers, NewUsers(list, "")})
		client, err := scram.SHA256.NewClient("pump", "secret", "")
		testutil.Must(t, err)
		conversation, exchange, got := client.NewConversation(), chain.Begin(ScramSHA256, &Request{}), Continues
		for answer := []byte(nil); got == Continues; {
			data, err := conversation.Step(string(answer))
			testutil.Must(t, err)
			answer, _, got = exchange.Step([]byte(data))
		}
		if got != want || (got == Allowed) != (chain.Stats().Users.Load() == 1) {
			t.Errorf("got %d, want %d", got, want)
		}
	}
}

func TestDeletedUserWithScram(t *testing.T) {
	client, err := scram.SHA256.NewClient("deleted", "secret", "")
	testutil.Must(t, err)
	conversation := client.NewConversation()
	exchange := NewChain(Method{LoginUsers, NewUsers(userMap{}, "")}).Begin(ScramSHA256, &Request{})
	var who Identity
	got := Continues
	for answer := []byte(nil); got == Continues; {
		data, err := conversation.Step(string(answer))
		testutil.Must(t, err)
		answer, who, got = exchange.Step([]byte(data))
	}
	if got != WrongProof || !errors.Is(who.Err, ErrUserDeleted) {
		t.Errorf("got %d and %v", got, who.Err)
	}
}
