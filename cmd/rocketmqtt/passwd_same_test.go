package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The broker disconnects the clients of a user whose hash changes, so passwd must write a new salt
// only for a new password, kind or cost.
func TestPasswdWithTheSamePassword(t *testing.T) {
	t.Parallel()
	replace := func(pattern, with string) func(string) string {
		return func(text string) string { return regexp.MustCompile(pattern).ReplaceAllString(text, with) }
	}
	const untouched, sameSalt, newSalt = "the file is untouched", "the salt stays", "the salt is new"
	for name, c := range map[string]struct {
		first, second string // the arguments, in which F is the file
		edit          func(string) string
		want          string
	}{
		"standard input":     {first: "F u", second: "F u", want: untouched},
		"batch mode":         {first: "F u", second: "-b F u secret", want: untouched},
		"SHA-512":            {first: "-c -H sha512 -b F u secret", second: "-H sha512 -b F u secret", want: untouched},
		"SCRAM with a role":  {first: "--scram --role operator F u", second: "--scram F u", want: untouched},
		"SCRAM":              {first: "--scram F u", second: "--scram F u", want: untouched},
		"the same role":      {first: "--role operator F u", second: "--role operator F u", want: untouched},
		"a client ID":        {first: "F u", second: "F u", edit: replace(`\n`, ` clientid="a:b"`+"\n"), want: untouched},
		"Windows line ends":  {first: "F u", second: "F u", edit: replace(`\n`, "\r\n"), want: untouched},
		"a new file":         {first: "F u", second: "-c -b F u secret", want: untouched},
		"a new file, others": {first: "F u", second: "-c -b F u secret", edit: replace(`^u(.*\n)`, "u${1}other$1"), want: sameSalt},
		"a repeated line":    {first: "F u", second: "F u", edit: replace(`.*\n`, "$0$0"), want: sameSalt},
		"another role":       {first: "--role operator F u", second: "--role viewer F u", want: sameSalt},
		"another password":   {first: "F u", second: "-b F u secret2", want: newSalt},
		"another cost":       {first: "F u", second: "--iterations 101 F u", want: newSalt},
		"another kind":       {first: "F u", second: "--scram F u", want: newSalt},
		"another user":       {first: "F v", second: "-c -b F u secret", want: newSalt},
		"a damaged server key": {
			first: "--scram F u", second: "--scram F u", edit: replace(`[^:]+\n`, strings.Repeat("A", 43)+"=\n"), want: newSalt,
		},
	} {
		file := filepath.Join(t.TempDir(), "passwords")
		run := func(args string) (out string) {
			words := strings.Fields(args)
			words[slices.Index(words, "F")] = file
			code, out := passwd(t, "secret", words...)
			if code != 0 {
				t.Fatalf("%s: exit status %d, %s", name, code, out)
			}
			return out
		}
		read := func() (string, os.FileInfo) {
			b, err := os.ReadFile(file)
			testutil.Must(t, err)
			info, err := os.Stat(file)
			testutil.Must(t, err)
			return string(b), info
		}

		run(c.first)
		before, _ := read()
		salt := regexp.MustCompile(`[$:]([\w+/=]{16,})\$`).FindStringSubmatch(before)[1]
		if c.edit != nil {
			testutil.Must(t, os.WriteFile(file, []byte(c.edit(before)), 0o600))
		}
		before, oldInfo := read()
		out := run(c.second)
		after, info := read()

		got := newSalt
		if after == before && info.ModTime().Equal(oldInfo.ModTime()) {
			got = untouched
		} else if strings.Contains(after, salt) {
			got = sameSalt
		}
		if got != c.want || strings.Count(after, "\n") != 1 {
			t.Errorf("%s: %s, want that %s:\n%s%s", name, got, c.want, before, after)
		}
		if out != "" && strings.Contains(out, "user u unchanged") != (c.want == untouched) {
			t.Errorf("%s: the output is %s", name, out)
		}
	}
}
