//go:build mosquitto || long

package tools

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

const oldEntry = "old:$7$101$AAAAAAAAAAAAAAAA$" + "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA" +
	"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA==\n"

// passwd prints the same, exits with the same status, and leaves equivalent files as
// mosquitto_passwd. The subcommand does so too if it is given one of that tool's options.
func TestPasswdSameAsMosquitto(t *testing.T) {
	files := map[string]string{"file": oldEntry, "plain": "ann:-secret\n bob : -secret \n", "broken": "ann:x\nbob\n"}
	const twice = "-secret\n-secret\n"
	cases := [][2]string{
		{"-b file ann -secret"},
		{"-b file old -secret"},
		{"-c -b new ann -secret"},
		{"-b -c file ann -secret"},
		{"-H sha512 -b file ann -secret"},
		{"-H sha512-pbkdf2 -I 7 -b file ann -secret"},
		{"-c -b /dev/stdout ann -secret"},
		{"-D file old"},
		{"-D file ann"},
		{"-U plain"},
		{"-U broken"},
		{"-H sha512 -U plain"},
		{"-c new ann", twice},
		{"file ann", twice},
		{"-c new ann", "a\nb\n"},
		{"-c new ann", "a\n"},
		{"-c new ann", ""},
		{"missing ann", twice},
		{"-b missing ann x"},
		{"-c -b no/file ann x"},
		{"-b file a:b x"},
		{"-b file 'a\tb' x"},
		{"-c -D file a"},
		{"-c -U file"},
		{"-D -U file"},
		{"-b -D file a"},
		{"-c file"},
		{"-c -b file a"},
		{"-D file"},
		{"-U"},
		{"-H"},
		{"-H md5 file a"},
		{"-I"},
		{"-I 0 file a"},
		{"-b file ann"},
		{""},
	}
	salted := regexp.MustCompile(`(\$[67])(\$101|\$10000)?((?:\$\d+)?)\$[^$]{16}\$\S{88}`)
	each(t, cases, func(c [2]string) string { return c[0] }, func(t *testing.T, c [2]string) {
		run := func(v variant) (result, map[string]string) {
			dir, after := newDir(t, files), map[string]string{}
			r := invocation{tool: "passwd", dir: dir, args: split(c[0]), stdin: c[1]}.run(t, v)
			r.stdout = salted.ReplaceAllString(r.stdout, "$1$3")
			if strings.Contains(r.stdout, "Usage: ") {
				r.stdout = "usage"
			}
			for _, name := range []string{"file", "plain", "broken", "new", "missing"} {
				content, _ := os.ReadFile(filepath.Join(dir, name)) // empty if it does not exist
				after[name] = salted.ReplaceAllString(string(content), "$1$3")
				if strings.Contains(after[name], "ann:$") && !accepts(content, "ann", "-secret") {
					t.Errorf("the password does not match %s", content)
				}
			}
			return r, after
		}
		want, wantFiles := run(original)
		for _, v := range []variant{linked, subcommand} {
			if v == subcommand && !strings.HasPrefix(c[0], "-") {
				continue
			}
			if got, gotFiles := run(v); got != want || !maps.Equal(gotFiles, wantFiles) {
				t.Errorf("%v: %#v %q\nmosquitto: %#v %q", v, got, gotFiles, want, wantFiles)
			}
		}
	})
}

func accepts(file []byte, user, password string) bool {
	users, err := auth.ParsePasswords(file)
	if err != nil {
		return false
	}
	_, result := auth.NewPasswordFile(users).Authenticate(&auth.Request{
		HasUsername: true, Username: user, HasPassword: true, Password: []byte(password),
	})
	return result == auth.Allowed
}

// Unlike mosquitto_passwd, -U keeps comments and hashes, and a colon does not end a password.
func TestPasswdConvertsOnlyPlainText(t *testing.T) {
	dir := newDir(t, map[string]string{"file": "# users\n\n" + oldEntry + "ann:a:b\n"})
	r := invocation{tool: "passwd", dir: dir, args: split("-U file")}.run(t, linked)
	content, err := os.ReadFile(filepath.Join(dir, "file"))
	if err != nil || r != (result{}) || !strings.HasPrefix(string(content), "# users\n\n"+oldEntry) || !accepts(content, "ann", "a:b") {
		t.Errorf("%v, %+v:\n%s", err, r, content)
	}
}
