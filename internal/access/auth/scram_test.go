package auth

import (
	"strings"
	"testing"

	"github.com/xdg-go/scram"
)

// pencil is the hash of the password in the RFC 7677 example. The keys were computed with Python's
// hashlib.
const pencil = "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$" +
	"WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="

// This test replays the example from RFC 7677, section 3.
func TestScramExample(t *testing.T) {
	f := NewPasswordFile(mustParse(t, "user:"+pencil))
	f.nonce = func() string { return "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0" }
	e := f.Begin(ScramSHA256, request("c", ""))
	answer, _, result := e.Step([]byte("n,,n=user,r=rOprNGfwEbeRWgbNEkqO"))
	if want := "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"; string(answer) != want ||
		result != Continues {
		t.Fatalf("%v, %s\nwant %s", result, answer, want)
	}
	answer, who, result := e.Step(
		[]byte("c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="))
	if want := "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="; string(answer) != want || result != Allowed ||
		who.Principal != "user" || !who.StillValid() {
		t.Fatalf("%v, %+v, %s\nwant %s", result, who, answer, want)
	}
}

// scramLogin runs a full exchange with a real SCRAM client. challenge is the salt and iteration
// count that the server sent.
func scramLogin(t *testing.T, x Exchanger, r *Request, name, password, as string) (challenge string, who Identity, result Result) {
	t.Helper()
	client, err := scram.SHA256.NewClient(name, password, as)
	if err != nil {
		t.Fatal(err)
	}
	conversation, e := client.NewConversation(), x.Begin(ScramSHA256, r)
	next := ""
	for result = Continues; result == Continues; {
		next, err = conversation.Step(next)
		if err != nil {
			t.Fatal(err)
		}
		var answer []byte
		answer, who, result = e.Step([]byte(next))
		next = string(answer)
		if result == Continues {
			_, challenge, _ = strings.Cut(next, ",")
		}
	}
	if _, err := conversation.Step(next); result == Allowed && (err != nil || !conversation.Valid()) {
		t.Errorf("the client rejected the server's signature: %v", err)
	}
	return challenge, who, result
}

// The correct password works both through SCRAM and as a plain password. The exchange does not
// reveal which users exist: an unknown user, or one without a SCRAM hash, gets the same challenge
// on every attempt and the same reason as a wrong password.
func TestScram(t *testing.T) {
	made, err := HashScram("pässwörd", 5000)
	if err != nil {
		t.Fatal(err)
	}
	file := "user:" + pencil + "\na,b=c:" + made + "\nold:" + vectors()["pbkdf2"] + "\n"
	first := map[string]string{}
	for range 2 { // the second round simulates a restart
		f := NewPasswordFile(mustParse(t, file))
		chain := NewChain(Method{LoginAnonymous, &Anonymous{}}, Method{LoginFile, f})
		for _, tt := range []struct {
			name, password, connect, as string
			want                        Result
		}{
			{"user", "pencil", "", "", Allowed},
			{"user", "pencil", "user", "user", Allowed},
			{"a,b=c", "pässwörd", "", "", Allowed},
			{"user", "Pencil", "", "", WrongProof},
			{"user", "pencil", "a,b=c", "", WrongProof},
			{"user", "pencil", "", "old", WrongProof},
			{"old", "s3cret", "", "", NoScram},
			{"nobody", "pencil", "", "", WrongProof},
		} {
			challenge, who, result := scramLogin(t, NewTrust().Wrap(chain).(Exchanger), request("c", tt.connect),
				tt.name, tt.password, tt.as)
			if result != tt.want || who.Principal != "" != (result == Allowed) || (result != Allowed && who.ClaimedUser != tt.name) {
				t.Errorf("%+v: %v, %+v", tt, result, who)
			}
			if tt.name == "user" && tt.password == "pencil" && result != Allowed && who.Err == nil {
				t.Errorf("%+v: the log would blame the password", tt)
			}
			if result.Reason() != BadCredentials.Reason() && result != Allowed {
				t.Errorf("the client was given the reason %s", result.Reason())
			}
			if before := first[tt.name]; before != "" && before != challenge {
				t.Errorf("%s got the challenge %s, then %s", tt.name, before, challenge)
			}
			first[tt.name] = challenge
		}
		if n := chain.Stats().File.Load(); n != 3 {
			t.Errorf("counted %d logins, want 3", n)
		}
		if _, result := f.Authenticate(request("c", "a,b=c:pässwörd")); result != Allowed {
			t.Errorf("with the plain password: %v", result)
		}
	}
	for _, message := range []string{"", "n", "n,,n=user", "p=tls-unique,,n=user,r=x", "n,,m=x,n=user,r=x", "n,,n=us=er,r=x", "\xff"} {
		e := NewPasswordFile(mustParse(t, file)).Begin(ScramSHA256, request("c", ""))
		if answer, who, result := e.Step([]byte(message)); result != WrongProof || answer != nil || who.Err == nil {
			t.Errorf("%q: %v, %s, %v", message, result, answer, who.Err)
		}
	}
	if NewPasswordFile(mustParse(t, file)).Begin("SCRAM-SHA-1", request("c", "")) != nil {
		t.Error("SCRAM-SHA-1 was accepted")
	}
	for _, n := range []int{0, minScramIterations - 1, maxIterations + 1} {
		if _, err := HashScram("x", n); err == nil {
			t.Errorf("an iteration count of %d was accepted", n)
		}
	}
}

// Unknown users would stand out if they shared a salt, or if real users had another cost.
func TestScramDecoysLookReal(t *testing.T) {
	f := NewPasswordFile(mustParse(t, "user:"+strings.Replace(pencil, "$4096:", "$5000:", 1)))
	seen := map[string]bool{}
	for _, name := range []string{"user", "nobody", "somebody"} {
		answer, _, _ := f.Begin(ScramSHA256, &Request{}).Step([]byte("n,,n=" + name + ",r=x"))
		_, challenge, _ := strings.Cut(string(answer), ",")
		if seen[challenge] || !strings.HasSuffix(challenge, "==,i=5000") {
			t.Errorf("%s got the challenge %q", name, challenge)
		}
		seen[challenge] = true
	}
}

// A client that skips SASLprep can use a password that SASLprep prohibits.
func TestScramPasswordWithControlCharacter(t *testing.T) {
	hash, err := HashScram("a\x07b", minScramIterations)
	if err != nil {
		t.Fatal(err)
	}
	for password, want := range map[string]bool{"a\x07b": true, "a\x08b": false} {
		if allowed, _ := tryPassword(fileWith(t, hash), password); allowed != want {
			t.Errorf("%q: allowed=%t", password, allowed)
		}
	}
}

// vanishingUsers is a password file that is emptied right after a user has been found.
type vanishingUsers struct{ *PasswordFile }

func (v vanishingUsers) Has(name string) bool {
	defer v.Reload(&Passwords{})
	return v.PasswordFile.Has(name)
}

func TestUserRemovedDuringScram(t *testing.T) {
	chain := NewChain(Method{LoginFile, vanishingUsers{fileWith(t, pencil)}})
	if _, who, result := scramLogin(t, chain, &Request{}, "pump", "pencil", ""); result.Reason() != wrongCredentials {
		t.Errorf("%v, %+v", result, who)
	}
}

func TestScramNeedsAPasswordMethod(t *testing.T) {
	if NewChain(Method{LoginAnonymous, &Anonymous{}}).Begin(ScramSHA256, &Request{}) != nil {
		t.Error("an exchange has begun")
	}
}

func BenchmarkScram(b *testing.B) {
	f := NewPasswordFile(mustParse(b, "user:"+pencil))
	for name, user := range map[string]string{"known": "user", "unknown": "nobody"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				e := f.Begin(ScramSHA256, request("c", ""))
				answer, _, _ := e.Step([]byte("n,,n=" + user + ",r=rOprNGfwEbeRWgbNEkqO"))
				nonce, _, _ := strings.Cut(string(answer), ",")
				if _, _, result := e.Step(
					[]byte("c=biws," + nonce + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")); result != WrongProof {
					b.Fatal(result)
				}
			}
		})
	}
}
