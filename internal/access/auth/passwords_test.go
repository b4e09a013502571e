package auth

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// vectors returns hashes of the password "s3cret". The first two were computed with Python's
// hashlib, and the argon2id hashes with argon2-cffi.
func vectors() map[string]string {
	return map[string]string{
		"sha":    "$6$AAECAwQFBgcICQoL$9adGnvXbm0yY3NRbGOh93Sh6RlEQLWVTN8azzdKn9qLsAisk4YqJ5OyrOqbOkJxjY0YEq5DqRYWUQZgdzzbbpQ==",
		"pbkdf2": "$7$101$AAECAwQFBgcICQoL$IpgH3VQ91wmfiqnHyCcv5LkCSTVCZJR4RN98JP+Z86mYpyKLciwvQFATmKYSP1f5GH3TSr/yHeGj1Fz1SoMhag==",
		"argon": "$argon2id$v=19$m=47104,t=1,p=1$" +
			"AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8gISIjJCUmJygpKissLS4vMDEyMzQ1Njc4OTo7PD0+Pw$" +
			"aF9LGXBkEoiOUik2tyfZ0KkRaBjcoieC37QaHCPwK9BOFjhdUEkXL+rBYixZy8ssfdE4wD8vude2PJjJdVrtng",
		"scram": "SCRAM-SHA-256$4096:AAECAwQFBgcICQoLDA0ODw==$" +
			"gJ4pC97thnuVQBJdGIO+xGHlnKL1Zx2S+230NRJ3HR8=:KGKxEt3VINf+beX/v4NCNbxlZg8u9RrT3JVaR+py5ig=",
		"argon, 2": "$argon2id$v=19$m=64,t=2,p=2$AAECAwQFBgcICQoLDA0ODw$50nl4iZZrOITn2NVCDNP/WG5N716TsBnD5VsmqHwHnU",
	}
}

func mustParse(t testing.TB, text string) *Passwords {
	t.Helper()
	p, err := ParsePasswords([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// Every hash format that mosquitto's tools write accepts the correct password and rejects all
// others.
func TestPasswordFile(t *testing.T) {
	var file strings.Builder
	file.WriteString("# devices\n\n")
	for name, hash := range vectors() {
		fmt.Fprintf(&file, " %s : %s \r\n", name, hash)
	}
	f := NewPasswordFile(mustParse(t, file.String()))
	for name := range vectors() {
		wrong := []string{"s3cret2", "s3cre", "S3cret", "s3cret ", ""}
		if name == "argon" { // each check is slow
			wrong = wrong[:1]
		}
		for _, password := range wrong {
			if who, result := f.Authenticate(request("c", name+":"+password)); result != WrongPassword || who.Principal != "" {
				t.Errorf("%s with %q: %+v, %v", name, password, who, result)
			}
		}
		for range 2 { // the second attempt hits the cache
			if who, result := f.Authenticate(request("c", name+":s3cret")); result != Allowed || who.Principal != name ||
				!who.StillValid() {
				t.Errorf("%s: %+v, %v", name, who, result)
			}
		}
		if _, result := f.Authenticate(request("c", name)); result != WrongPassword {
			t.Errorf("%s without a password: %v", name, result)
		}
	}
	for _, login := range []string{"", "nobody:s3cret", "SHA:s3cret", "sha :s3cret", ":s3cret", "#:s3cret"} {
		if who, result := f.Authenticate(request("c", login)); result != NotKnown || who.Principal != "" {
			t.Errorf("%q: %+v, %v", login, who, result)
		}
	}
	if _, result := NewPasswordFile(mustParse(t, "# nobody\n")).Authenticate(request("c", "a:b")); result != NotKnown {
		t.Errorf("an empty file: %v", result)
	}
}

func TestInvalidPasswordFile(t *testing.T) {
	good := vectors()["pbkdf2"]
	for _, tt := range []struct{ line, want string }{
		{"alice:s3cret", "not hashed"},
		{"alice:", "not hashed"},
		{"alice", "missing colon"},
		{":" + good, "the user name is empty"},
		{"a\x01:" + good, "control characters"},
		{"a\xff:" + good, "not valid UTF-8"},
		{" #a:" + good, "or begin with #"},
		{"first:" + good, "on an earlier line"},
		{"a:PBKDF2$sha512$100000$c2FsdA==$aGFzaA==", "a key length of 4 bytes"},
		{"a:PBKDF2$sha512$100000$c2FsdA==$" + strings.Repeat("A", 88), "a key length of 66 bytes"},
		{"a:" + strings.Replace(goAuthVectors["sha512"], "sha512", "sha1", 1), "unsupported hash format"},
		{"a:" + strings.Replace(goAuthVectors["sha512"], "$100$", "$0$", 1), "malformed"},
		{"a:" + strings.Replace(goAuthVectors["sha512"], "$100$", "$1000001$", 1), "the maximum is 1000000"},
		{"a:" + strings.TrimSuffix(goAuthVectors["sha512"], "="), "malformed"},
		{"a:" + strings.Replace(goAuthVectors["bcrypt"], "$04$", "$15$", 1), "the maximum is 14"},
		{"a:$2a$10$abcdefghijklmnopqrstuv", "malformed"},
		{"a:$argon2i$v=19$m=64,t=2,p=2$AAECAwQFBgcICQoLDA0ODw$50nl4iZZrOITn2NVCDNP/WG5N716TsBnD5VsmqHwHnU", "unsupported hash format"},
		{"a:" + good[:len(good)-4], "malformed"},
		{"a:" + good + "$", "malformed"},
		{"a:$7$$AAECAwQFBgcICQoL$", "malformed"},
		{"a:" + strings.Replace(pencil, "4096", "4095", 1), "malformed"},
		{"a:" + strings.Replace(pencil, "4096", "1000001", 1), "the maximum is 1000000"},
		{"a:" + pencil[:len(pencil)-4], "malformed"},
		{"a:" + strings.Replace(good, "101", "-1", 1), "malformed"},
		{"a:" + strings.Replace(good, "101", "1000001", 1), "the maximum is 1000000"},
		{"a:" + strings.Replace(good, "AAECAwQFBgcICQoL", "AAEC", 1), "malformed"},
		{"a:" + strings.Replace(vectors()["argon"], "m=47104", "m=4194304", 1), "the maximum is m=262144"},
		{"a:" + strings.Replace(vectors()["argon"], "t=1", "t=0", 1), "malformed"},
		{"a:" + strings.Replace(vectors()["argon"], "v=19", "v=16", 1), "only v=19 is supported"},
		{"a:" + strings.Replace(vectors()["argon"], "m=47104,t=1,p=1", "t=1,m=47104,p=1", 1), "malformed"},
	} {
		_, err := ParsePasswords([]byte("first:" + good + "\n" + tt.line + "\n"))
		var at *LineError
		if !errors.As(err, &at) || at.Line != 2 || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q: %v, want %q", tt.line, err, tt.want)
		}
		if err != nil && (strings.Contains(err.Error(), "s3cret") || strings.Contains(err.Error(), good[10:30])) {
			t.Errorf("%q: the error leaks a secret: %v", tt.line, err)
		}
	}
}

// Reloading the file invalidates exactly the users who were removed or whose password changed.
func TestPasswordFileReload(t *testing.T) {
	one, other := vectors()["pbkdf2"], vectors()["sha"]
	f := NewPasswordFile(mustParse(t, "stays:"+one+"\nchanges:"+one+"\ngoes:"+one+"\n"))
	stillValid := map[string]func() bool{}
	for _, name := range []string{"stays", "changes", "goes"} {
		who, result := f.Authenticate(request("c", name+":s3cret"))
		if result != Allowed {
			t.Fatalf("%s: %v", name, result)
		}
		stillValid[name] = who.StillValid
	}
	next, _ := f.Salvage([]byte("new:" + one + "\nchanges:" + other + "\nstays:" + one + "\n"))
	if changed := f.Reload(next); !slices.Equal(slices.Sorted(slices.Values(changed)), []string{"changes", "goes", "new"}) {
		t.Errorf("the changed users are %q", changed)
	}
	f.Reload(mustParse(t, "stays:"+one+"\nnew:"+one+"\nchanges:"+other+"\n"))
	for name, want := range map[string]bool{"stays": true, "changes": false, "goes": false} {
		if got := stillValid[name](); got != want {
			t.Errorf("%s: StillValid = %v", name, got)
		}
	}
	for login, want := range map[string]Result{
		"new:s3cret": Allowed, "changes:s3cret": Allowed, "stays:s3cret": Allowed, "goes:s3cret": NotKnown,
	} {
		if _, result := f.Authenticate(request("c", login)); result != want {
			t.Errorf("%s: %v", login, result)
		}
	}
}

// The first method that recognizes the client decides, and its counter is incremented.
func TestChain(t *testing.T) {
	c := NewChain(
		Method{LoginFile, NewPasswordFile(mustParse(t, "alice:"+vectors()["sha"]))},
		Method{LoginSignature, &Signature{Username: "fleet", Keys: NewSignatureKeys("s3cret"), SkipOtherUsers: true}},
		Method{LoginAnonymous, &Anonymous{OnlyWithoutCredentials: true}},
	)
	for login, want := range map[string]struct {
		who    string
		result Result
	}{
		"alice:s3cret":                      {"alice", Allowed},
		"alice:x":                           {"", WrongPassword},
		"fleet:" + Password("s3cret", "c1"): {"fleet", Allowed},
		"fleet:x":                           {"", BadCredentials},
		"":                                  {"", Allowed},
		"bob:s3cret":                        {"", NotKnown},
		"alice2":                            {"", NotKnown},
		"Alice:" + Password("s3cret", "c1"): {"", NotKnown},
	} {
		who, result := c.Authenticate(request("c1", login))
		if result != want.result || who.Principal != want.who {
			t.Errorf("%q: %+v, %v", login, who, result)
		}
		if result == NotKnown && who.Err.Error() != "file: no such user; signature: different user name" {
			t.Errorf("%q: %v", login, who.Err)
		}
	}
	if s := c.Stats(); s.File.Load() != 1 || s.Signature.Load() != 1 || s.Anonymous.Load() != 1 || s.Busy.Load() != 0 {
		t.Errorf("%d, %d, %d, %d", s.File.Load(), s.Signature.Load(), s.Anonymous.Load(), s.Busy.Load())
	}
}

// After any sequence of updates and removals, the file has each user's latest password and keeps
// its comments. Failures print the seed.
func TestSetPassword(t *testing.T) {
	seed := testutil.Seed(t)
	random := rand.New(rand.NewPCG(seed, 0))
	hashes := []string{vectors()["sha"], vectors()["pbkdf2"], vectors()["argon"]}
	file := []byte("# first\n\n#u1:not a user\nu1:" + hashes[0]) // no trailing newline
	want := map[string]string{"u1": hashes[0]}
	for range 300 {
		name, hash := fmt.Sprintf("u%d", random.IntN(9)), hashes[random.IntN(3)]
		if random.IntN(3) == 0 {
			hash = ""
		}
		next, found := SetPassword(file, name, hash)
		if _, had := want[name]; had != found {
			t.Fatalf("seed %d: found = %v for this file:\n%s", seed, found, file)
		}
		delete(want, name)
		if hash != "" {
			want[name] = hash
		}
		file = next
		p := mustParse(t, string(file))
		for name, hash := range want {
			if u := p.users[name]; u == nil || u.text != hash {
				t.Fatalf("seed %d: %s is missing or has the wrong hash:\n%s", seed, name, file)
			}
		}
		if p.Users() != len(want) || !strings.HasPrefix(string(file), "# first\n\n#u1:not a user\n") {
			t.Fatalf("seed %d: %d users, want %d:\n%s", seed, p.Users(), len(want), file)
		}
	}
}

func TestSetPasswordChangesNothingElse(t *testing.T) {
	for _, tt := range []struct{ file, name, hash, want string }{
		{"", "ann", "new", "ann:new\n"},
		{"bob:x\n", "ann", "new", "bob:x\nann:new\n"},
		{"bob:x", "ann", "new", "bob:x\nann:new\n"},
		{"ann\n", "ann", "", "ann\n"},
		{"#ann:old\n", "#ann", "", "#ann:old\n"},
		{"ann:one\nbob:x\nann:two\n", "ann", "new", "ann:new\nbob:x\n"},
		{"ann:old" + TieToClientID("pump") + "\nbob:x\n", "ann", "", "bob:x\n"},
	} {
		if got, _ := SetPassword([]byte(tt.file), tt.name, tt.hash); string(got) != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

// Each of these names would be read back from a file as another user, or as none.
func TestNamesThatAFileCannotHold(t *testing.T) {
	for _, name := range []string{"ann:x", " ann", "ann ", "#ann", "ann\nbob", ""} {
		if CheckUserName(name) == nil {
			t.Errorf("accepted %q", name)
		}
	}
}

// A hash from HashPassword can be parsed, and has a new salt each time.
func TestHashPassword(t *testing.T) {
	one, err := HashPassword("pässwörd: $7$", 1000)
	if err != nil {
		t.Fatal(err)
	}
	if two, _ := HashPassword("pässwörd: $7$", 1000); one == two {
		t.Error("the salt is always the same")
	}
	for _, n := range []int{-1, 0, maxIterations + 1} {
		if _, err := HashPassword("x", n); err == nil {
			t.Errorf("an iteration count of %d was accepted", n)
		}
	}
	f := NewPasswordFile(mustParse(t, "a b:"+one))
	if who, result := f.Authenticate(request("c", "a b:pässwörd: $7$")); result != Allowed || who.Principal != "a b" {
		t.Errorf("%+v, %v", who, result)
	}
}

// Any input yields either users that SetPassword can update, or an error with a valid line number.
func FuzzParsePasswords(f *testing.F) {
	for name, hash := range vectors() {
		f.Add([]byte(name + ":" + hash + "\n"))
	}
	for name, hash := range goAuthVectors {
		f.Add([]byte(name + ":" + hash + "\n"))
	}
	f.Add([]byte("# c\n\na:b\nc"))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := ParsePasswords(b)
		var at *LineError
		switch {
		case err != nil && (!errors.As(err, &at) || at.Line < 1 || at.Line > strings.Count(string(b), "\n")+1):
			t.Fatalf("unexpected error %v for %q", err, b)
		case err != nil:
			return
		}
		for _, u := range p.all {
			if CheckUserName(u.name) != nil {
				t.Fatalf("invalid user %q parsed from %q", u.name, b)
			}
			if _, found := SetPassword(b, u.name, ""); !found {
				t.Fatalf("SetPassword did not find %q in %q", u.name, b)
			}
		}
	})
}

func BenchmarkPassword(b *testing.B) {
	for name, text := range vectors() {
		h, err := parseHash(text)
		if err != nil {
			b.Fatal(err)
		}
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				h.matches([]byte("s3cret"))
			}
		})
	}
	made, err := HashPassword("s3cret", 10_000)
	if err != nil {
		b.Fatal(err)
	}
	h, err := parseHash(made)
	if err != nil {
		b.Fatal(err)
	}
	b.Run("HashPassword", func(b *testing.B) {
		for b.Loop() {
			h.matches([]byte("s3cret"))
		}
	})
}

func TestLooksHashed(t *testing.T) {
	const sum = "a1B2c3D4e5a1B2c3D4e5a1B2c3D4e5"
	for _, prefix := range []string{
		"$2y$10$", "$1$salt$", "$5$rounds=5000$salt$", "$6$salt$", "$7$101$", "$y$j9T$salt$", "$apr1$salt$", "$P$B", "!$6$salt$",
		"$argon2i$v=19$m=64,t=2,p=2$salt$", "$pbkdf2-sha256$29000$salt$", "PBKDF2$sha512$100000$salt$", "pbkdf2_sha256$1000$salt$",
		"scrypt:32768:8:1$salt$", "bcrypt$$2b$12$", "SCRAM-SHA-1$4096:salt$", "{SHA}", "{SSHA512}", "{bcrypt}$2a$10$", "bb:cc:$2b$10$",
	} {
		if !LooksHashed(prefix + sum) {
			t.Errorf("%s is taken for a password", prefix+sum)
		}
	}
	for _, password := range []string{"$ecret", "pa$$word", "$up3r$ecret", "$$$", "a:b", "{secret}1", "md5$", sum, "$" + sum} {
		if LooksHashed(password) {
			t.Errorf("%s is taken for a hash", password)
		}
	}
}

func TestBurstOfLoginsHashesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		users := mustParse(t, "ann:"+vectors()["pbkdf2"])
		other := mustParse(t, "ann:"+strings.Replace(vectors()["pbkdf2"], "$101$", "$102$", 1))
		f := NewPasswordFile(users)
		f.hashing = throttle.NewSemaphore(1, 10)
		f.hashing.Enter(time.Time{})
		var done []chan struct{}
		for i, password := range []string{"s3cret", "s3cret", "wrong", "s3cret"} {
			earlier, own := done, make(chan struct{})
			done = append(done, own)
			go func() {
				defer close(own)
				r := &Request{HasUsername: true, Username: "ann", HasPassword: true, Password: []byte(password)}
				r.Gone = func() bool {
					if i > 0 { // from now on, hashing the right password would fail
						<-earlier[i-1]
						users.users["ann"].text = other.users["ann"].text
					}
					return false
				}
				if _, got := f.Authenticate(r); (got == Allowed) != (password == "s3cret") {
					t.Errorf("login %d with %q: %v", i, password, got)
				}
			}()
			synctest.Wait()
		}
		f.hashing.Leave()
		synctest.Wait()
	})
}
