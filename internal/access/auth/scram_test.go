package auth

import (
	"strings"
	"testing"

	"github.com/xdg-go/scram"
)

// The user of the example in RFC 7677, with the keys that Python's hashlib makes of his password.
const pencil = "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="

// The example of RFC 7677, 3, word for word.
func TestScramExample(t *testing.T) {
	f := NewPasswordFile(mustParse(t, "user:"+pencil))
	f.nonce = func() string { return "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0" }
	e := f.Begin(ScramSHA256, request("c", ""))
	answer, _, result := e.Step([]byte("n,,n=user,r=rOprNGfwEbeRWgbNEkqO"))
	if want := "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"; string(answer) != want || result != Continues {
		t.Fatalf("%v, %s\nwant %s", result, answer, want)
	}
	answer, who, result := e.Step([]byte("c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="))
	if want := "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="; string(answer) != want || result != Allowed || who.Principal != "user" || !who.Holds() {
		t.Fatalf("%v, %+v, %s\nwant %s", result, who, answer, want)
	}
}

// scramLogin has a client log in; asked is what it was asked for: salt and iterations.
func scramLogin(t *testing.T, x Exchanger, r *Request, name, password, as string) (asked string, who Identity, result Result) {
	t.Helper()
	client, err := scram.SHA256.NewClient(name, password, as)
	if err != nil {
		t.Fatal(err)
	}
	talk, e := client.NewConversation(), x.Begin(ScramSHA256, r)
	say := ""
	for result = Continues; result == Continues; {
		if say, err = talk.Step(say); err != nil {
			t.Fatal(err)
		}
		var answer []byte
		answer, who, result = e.Step([]byte(say))
		say = string(answer)
		if result == Continues {
			_, asked, _ = strings.Cut(say, ",")
		}
	}
	if _, err := talk.Step(say); result == Allowed && (err != nil || !talk.Valid()) {
		t.Errorf("the client does not believe the server: %v", err)
	}
	return asked, who, result
}

// Who has the password gets in, by SCRAM and by the password itself. Nobody finds out who is there: an unknown user, and one whose hash is another one, is asked the same each
// time, and hears the same as who has the wrong password.
func TestScram(t *testing.T) {
	made, err := HashScram("pässwörd", 5000)
	if err != nil {
		t.Fatal(err)
	}
	file := "user:" + pencil + "\na,b=c:" + made + "\nold:" + vectors()["pbkdf2"] + "\n"
	first := map[string]string{}
	for range 2 { // as after a restart
		f := NewPasswordFile(mustParse(t, file))
		chain := NewChain(Login{LoginAnonymous, &Anonymous{}}, Login{LoginFile, f})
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
			asked, who, result := scramLogin(t, NewTrust(chain), request("c", tt.connect), tt.name, tt.password, tt.as)
			if result != tt.want || who.Principal != "" != (result == Allowed) || result != Allowed && who.Claimed != tt.name {
				t.Errorf("%+v: %v, %+v", tt, result, who)
			}
			if result.Reason() != BadCredentials.Reason() && result != Allowed {
				t.Errorf("the client hears %s", result.Reason())
			}
			if before := first[tt.name]; before != "" && before != asked {
				t.Errorf("%s is asked for %s, then %s", tt.name, before, asked)
			}
			first[tt.name] = asked
		}
		if n := chain.Stats().File.Load(); n != 3 {
			t.Errorf("%d logins are counted", n)
		}
		if _, result := f.Authenticate(request("c", "a,b=c:pässwörd")); result != Allowed {
			t.Errorf("by the password itself: %v", result)
		}
	}
	for _, message := range []string{"", "n", "n,,n=user", "p=tls-unique,,n=user,r=x", "n,,m=x,n=user,r=x", "n,,n=us=er,r=x", "\xff"} {
		e := NewPasswordFile(mustParse(t, file)).Begin(ScramSHA256, request("c", ""))
		if answer, who, result := e.Step([]byte(message)); result != WrongProof || answer != nil || who.Fault == nil {
			t.Errorf("%q: %v, %s, %v", message, result, answer, who.Fault)
		}
	}
	if NewPasswordFile(mustParse(t, file)).Begin("SCRAM-SHA-1", request("c", "")) != nil {
		t.Error("SCRAM-SHA-1 is offered")
	}
	for _, n := range []int{0, leastScram - 1, mostIterations + 1} {
		if _, err := HashScram("x", n); err == nil {
			t.Errorf("%d iterations are taken", n)
		}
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
				if _, _, result := e.Step([]byte("c=biws," + nonce + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")); result != WrongProof {
					b.Fatal(result)
				}
			}
		})
	}
}
