package auth

import (
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// tryPassword logs in as pump, and counts the slow hashes.
func tryPassword(m Authenticator, password string) (allowed bool, slowHashes int) {
	r := &Request{HasUsername: true, Username: "pump", HasPassword: true, Password: []byte(password)}
	r.Gone = func() bool { slowHashes++; return false }
	_, result := m.Authenticate(r)
	return result == Allowed, slowHashes
}

func fileWith(t *testing.T, hash string) *PasswordFile {
	t.Helper()
	p, err := ParsePasswords([]byte("pump:" + hash))
	testutil.Must(t, err)
	return NewPasswordFile(p)
}

func TestZeroByteEndsPasswordsOfMosquitto(t *testing.T) {
	must := func(hash string, err error) string {
		testutil.Must(t, err)
		return hash
	}
	generated, sha256 := GeneratePassword()
	bcrypted, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	testutil.Must(t, err)
	for name, tt := range map[string]struct {
		hash, password string
		ends, inFiles  bool
	}{
		"$6$":        {must(HashSHA512("secret")), "secret", true, true},
		"cheap $7$":  {must(HashPassword("secret", 101)), "secret", true, true},
		"slow $7$":   {must(HashPassword("secret", 200)), "secret", true, true},
		"argon2id":   {argonHashOf("secret"), "secret", true, true},
		"inner zero": {must(HashPassword("secret\x00more", 200)), "secret\x00more", false, true},
		"SCRAM":      {must(HashScram("secret", minScramIterations)), "secret", false, true},
		"generated":  {sha256, generated, false, false},
		"bcrypt":     {string(bcrypted), "secret", false, false},
	} {
		methods := []Authenticator{NewUsers(userMap{"pump": {tt.hash}}, "")}
		if tt.inFiles {
			methods = append(methods, fileWith(t, tt.hash))
		}
		for _, m := range methods {
			// The first login fills the cache, which must neither miss nor admit more.
			for i, password := range []string{tt.password + "\x00\xff", tt.password + "\x00other", tt.password, tt.password + "\x00\xff"} {
				want := tt.ends || password == tt.password
				if allowed, slow := tryPassword(m, password); allowed != want || (tt.ends && i > 0 && slow > 0) {
					t.Errorf("%s in %T: %q is allowed=%t after %d slow hashes", name, m, password, allowed, slow)
				}
			}
			for _, password := range []string{"", "\x00" + tt.password, tt.password[:5] + "\x00" + tt.password[5:], tt.password + "x\x00"} {
				if allowed, _ := tryPassword(m, password); allowed {
					t.Errorf("%s in %T: %q is allowed", name, m, password)
				}
			}
			if allowed, _ := tryPassword(m, "secret"); allowed != (tt.password == "secret") {
				t.Errorf("%s in %T: the text before the zero byte is allowed=%t", name, m, allowed)
			}
		}
	}

	exact := fileWith(t, must(HashPassword("secret", 200)))
	exact.Exact = true
	if allowed, _ := tryPassword(exact, "secret\x00\xff"); allowed {
		t.Error("an exact file has ignored the end of a password")
	}
}

func argonHashOf(password string) string {
	h := hash{kind: argonHash, memory: 64, time: 1, threads: 1, salt: []byte("12345678")}
	sum, _ := h.compute([]byte(password), 32)
	return "$argon2id$v=19$m=64,t=1,p=1" + strings.TrimPrefix(SaltedSHA256(h.salt, sum), "$sha256")
}
