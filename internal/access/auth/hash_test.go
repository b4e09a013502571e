package auth

import (
	"crypto/sha256"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A stray character or a missing field is reported. Otherwise the user would be locked out without
// an explanation, or be checked against only a part of the hash.
func TestDamagedHashesAreRefused(t *testing.T) {
	sum := sha256.Sum256([]byte("pepper" + "s3cret"))
	hashes := vectors()
	hashes["bcrypt"], hashes["EMQX"] = goAuthVectors["bcrypt"], SaltedSHA256([]byte("pepper"), sum[:])
	for name, text := range hashes {
		testutil.Must(t, CheckUserHash(text))
		for i := range len(text) + 1 {
			damaged := []string{text[:i] + "!" + text[i:]}
			if i < len(text) && strings.ContainsRune("$:,", rune(text[i])) {
				damaged = append(damaged, text[:i], text[:i]+text[i+1:])
			}
			for _, d := range damaged {
				if CheckUserHash(d) == nil || MatchesUserHash(d, []byte("s3cret")) {
					t.Errorf("%s: accepted %s", name, d)
				}
			}
		}
	}
}

// A short sum would match many passwords, and a high cost would stall the broker.
func TestHashLimits(t *testing.T) {
	zeros := func(n int) string { return strings.Repeat("A", (4*n+2)/3) } // in unpadded Base64
	argon := func(cost string, salt, sum int) string {
		return "$argon2id$v=19$" + cost + "$" + zeros(salt) + "$" + zeros(sum)
	}
	for text, valid := range map[string]bool{
		argon("m=262144,t=16,p=16", 64, 64): true,
		argon("m=8,t=1,p=1", 8, 16):         true,
		argon("m=262145,t=1,p=1", 8, 16):    false,
		argon("m=8,t=17,p=1", 8, 16):        false,
		argon("m=8,t=1,p=17", 8, 16):        false,
		argon("8,1,1", 8, 16):               false,
		argon("m=8,t=1,p=1", 7, 16):         false,
		argon("m=8,t=1,p=1", 65, 16):        false,
		argon("m=8,t=1,p=1", 8, 15):         false,
		argon("m=8,t=1,p=1", 8, 65):         false,

		"$sha256$$" + zeros(16):                 true, // a generated password
		"$sha256$$" + zeros(15):                 false,
		"$sha256$$" + zeros(33):                 false,
		"$sha256$" + zeros(4) + "$" + zeros(32): true,
		"$sha256$" + zeros(4) + "$" + zeros(16): false,
		"$sha256$$" + zeros(32) + "=":           false,
		"$sha256$$":                             false,

		strings.Replace(vectors()["sha"], "$6$", "$5$", 1):          false,
		strings.Replace(goAuthVectors["bcrypt"], "$04$", "$03$", 1): false,
	} {
		if err := CheckUserHash(text); (err == nil) != valid {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestEveryHashHasANewSalt(t *testing.T) {
	for name, hash := range map[string]func() (string, error){
		"$6$":   func() (string, error) { return HashSHA512("s3cret") },
		"SCRAM": func() (string, error) { return HashScram("s3cret", minScramIterations) },
	} {
		one, err := hash()
		testutil.Must(t, err)
		if two, _ := hash(); one == two {
			t.Errorf("%s: the salt is always the same", name)
		}
	}
}

// A password that is wrongly taken for the current one would never be stored.
func TestMatchesUserHash(t *testing.T) {
	long := strings.Repeat("x", 72)
	bcryptOf := func(password string) string {
		text, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
		testutil.Must(t, err)
		return string(text)
	}
	pbkdf2, err := HashPassword(long+"\x00y", 1)
	testutil.Must(t, err)
	for _, tt := range []struct {
		hash, password string
		want           bool
	}{
		{goAuthVectors["bcrypt"], "s3cret", true},
		{goAuthVectors["bcrypt"], "other", false},
		{goAuthVectors["bcrypt"], "s3cret\x00s3cret", false}, // a login cannot tell it from s3cret
		{bcryptOf(long[:71]), long[:71], true},
		{bcryptOf(long), long, false}, // the hash may be that of a longer password
		{pbkdf2, long + "\x00y", true},
		{pbkdf2, long, false},
	} {
		if got := MatchesUserHash(tt.hash, []byte(tt.password)); got != tt.want {
			t.Errorf("%s with %q: got %t", tt.hash, tt.password, got)
		}
	}
}

// The old hash stays only if a new one would differ in nothing but its salt.
func TestReuseHash(t *testing.T) {
	sha, pbkdf2, scram := vectors()["sha"], vectors()["pbkdf2"], vectors()["scram"]
	must := func(hash string, err error) string {
		testutil.Must(t, err)
		return hash
	}
	newSHA, newPBKDF2, newScram := must(HashSHA512("s3cret")), must(HashPassword("s3cret", 101)), must(HashScram("s3cret", 4096))
	serverKey := func(hash string) string { return hash[strings.LastIndexByte(hash, ':'):] }
	for _, tt := range []struct{ name, line, password, fresh, reused string }{
		{"same", " ann : " + pbkdf2 + " \r\n", "s3cret", newPBKDF2, pbkdf2},
		{"with a role", "ann:" + sha + ":viewer", "s3cret", newSHA, sha},
		{"with a client ID", "ann:" + pbkdf2 + TieToClientID("a:b"), "s3cret", newPBKDF2, pbkdf2},
		{"SCRAM with a role", "ann:" + scram + ":viewer", "s3cret", newScram, scram},
		{"another user", "anna:" + pbkdf2, "s3cret", newPBKDF2, ""},
		{"another password", "ann:" + pbkdf2, "other", must(HashPassword("other", 101)), ""},
		{"another cost", "ann:" + pbkdf2, "s3cret", must(HashPassword("s3cret", 102)), ""},
		{"another kind", "ann:" + vectors()["argon, 2"], "s3cret", newSHA, ""},
		{"not hashed", "ann:s3cret", "s3cret", newPBKDF2, ""},
		{"damaged server key", "ann:" + strings.Replace(scram, serverKey(scram), serverKey(pencil), 1), "s3cret", newScram, ""},
	} {
		want := tt.reused
		if want == "" {
			want = tt.fresh
		}
		if got := ReuseHash([]byte("# users\n"+tt.line), "ann", tt.password, tt.fresh); got != want {
			t.Errorf("%s: got %s, want %s", tt.name, got, want)
		}
	}
}

// Only slow hashes wait for a turn, so a fleet with cheap ones is never throttled.
func TestOnlySlowHashesTakeATurn(t *testing.T) {
	for hash, want := range map[string]int{
		vectors()["sha"]: 0, vectors()["pbkdf2"]: 0, vectors()["argon, 2"]: 1, vectors()["scram"]: 1, goAuthVectors["bcrypt"]: 1,
	} {
		if allowed, turns := tryPassword(NewUsers(userMap{"pump": {hash}}, ""), "s3cret"); !allowed || turns != want {
			t.Errorf("%s: allowed=%t after %d turns", hash, allowed, turns)
		}
	}
}
