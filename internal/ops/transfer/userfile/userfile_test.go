package userfile_test

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/csv"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/userfile"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	plain  = "username,password\n"
	hashed = "user_id,password_hash,salt,is_superuser\n"
	digest = "5ec2e7005ec2e7005ec2e7005ec2e7005ec2e7005ec2e7005ec2e7005ec2e700"
	bcrypt = "$2b$04$secretsecretsecretsecuDWGlHzCGsvuThMlneGHA7wVeFYyns2u"
)

func read(text string) ([]userfile.User, error) {
	r := userfile.NewReader(strings.NewReader(text))
	all := slices.Collect(r.Users)
	return all, r.Err()
}

func inUTF16(order binary.ByteOrder, text string) string {
	b, _ := binary.Append(nil, order, utf16.Encode([]rune(text)))
	return string(b)
}

// validFiles maps files to their users and plaintext passwords. A superuser ends with "!".
func validFiles() map[string]string {
	all := map[string]string{}
	for want, files := range map[string][]string{
		"a=1 ü=x": {
			plain + "a,1\nü,x",
			"\ufeffusername,password\r\na,1\r\nü,x\r\n",
			"username,password\ra,1\rü,x\r",
			inUTF16(binary.LittleEndian, "\ufeffusername\tpassword\r\na\t1\r\nü\tx\r\n"),
			inUTF16(binary.BigEndian, "\ufeff"+plain+"a,1\nü,x"),
			inUTF16(binary.LittleEndian, plain+"a,1\nü,x"),
			inUTF16(binary.BigEndian, plain+"a,1\nü,x"),
			"sep=|\nusername|password\na|1\nü|x",
			"\"sep=;\"\r\nPASSWORD;User Name\r\n1;a\r\nx;ü",
			",,,\n\n,username,password,\n,a,1,,,\n,,,\n  \n,ü,x\n",
			"#;\"Site, room\";\"username\";\"password\"\n1;\"two\r\nlines\";\"a\";\"1\"\n2;K\xf6ln;ü;x",
			"# a comment\nuser_id, password\na, 1\nü , \"x\"",
			plain + "a,1\n\ufeff" + plain + "ü,x",
			`[{"username":"a","password":1,"tags":[{}],"salt":null},{"user_id":"\u00fc","password":"x"}]`,
			`{"username":"a","password":"1","groups":[]}` + "\n" + `{"Username":"ü","Password":"x"}`,
			inUTF16(binary.LittleEndian, "\ufeff"+`[{"username":"a","password":"1"},{"username":"ü","password":"x"}]`),
		},
		`00:1A:2B= x,"y" #2=a"b;c`:   {plain + `00:1A:2B," x,""y"""` + "\n" + `#2,a"b;c`},
		`CORP\tom=0xC0FFEE NULL=a\b`: {"username\tpassword\nCORP\\tom\t0xC0FFEE\n\"NULL\"\ta\\b"},
		"007=1E5":                    {plain + "007,1E5"},
		"user=password":              {plain + "user,password"},
		"a=" + digest:                {"username,plain_password\na," + digest},
		"a=! b=": {
			hashed + "a," + digest + ",s,TRUE\nb," + bcrypt + "," + bcrypt[:29] + ",FALSE",
			hashed + "a," + strings.ToUpper(digest) + ",,WAHR\nb," + bcrypt,
			`[{"user_id":"a","password_hash":"` + digest + `","is_superuser":true},{"user_id":"b","password_hash":"` + bcrypt + `"}]`,
		},
		"{a,b}= [c]=": {"# site, username, password\n\n{a,b}:" + bcrypt + "\r\n# x\n[c]:" + bcrypt + ` clientid="c"`},
	} {
		for _, file := range files {
			all[file] = want
		}
	}
	return all
}

func TestValidFiles(t *testing.T) {
	for file, want := range validFiles() {
		r := userfile.NewReader(iotest.OneByteReader(strings.NewReader(file)))
		var got []string
		for u := range r.Users {
			got = append(got, u.Name+"="+u.Password+map[bool]string{true: "!"}[u.Superuser])
		}
		if r.Err() != nil || strings.Join(got, " ") != want || !userfile.Matches([]byte(file)) {
			t.Errorf("%q: got %q and %v, want %q", file, got, r.Err(), want)
		}
	}
}

// invalidFiles lists files and a part of their errors.
func invalidFiles() [][2]string {
	const entry = `{"username":"a","password":"secret"}`
	return append(invalidDatabaseFiles(), [][2]string{
		{"", "no users"},
		{plain, "no users"},
		{"[ ]", "no users"},
		{"00:1A,secret\n", "must begin with a header"},
		{"username,secret\n", "no column password"},
		{"username,user_id,password\n", "two columns"},
		{plain + "a,secret\r\n\r\nb,\r\nc", "line 4: the password is empty; line 5: the password is empty"},
		{plain + strings.Repeat("a\n", 30), "line 11: the password is empty; 30 rows"},
		{plain + ",secret", "line 2: "},
		{plain + "secret\x01,a", "line 2: "},
		{plain + "secret,1\nb,2\nsecret,3", "line 4: the user name is also on line 2"},
		{plain + "a,secret,secret", "more cells"},
		{"user_id,password,is_superuser\na,secret,secret", "true or false"},
		{plain + "a,secret ", "ends with a space"},
		{plain + "a,\"secret\nb,c", "line 2: a quotation mark is not closed"},
		{plain + "a,\"secret\nb,c\"", "line break"},
		{plain + "a,\"secret\"x", "closing quotation mark"},
		{plain + "a,b\npassword,username", "second, different header"},
		{plain + "1.23E+14,secret", "rounded the user name"},
		{"username;password\na;1,23457E+11", "rounded the password"},
		{hashed + "a," + digest + ",1E+31", "rounded the salt"},
		{plain + "a,#NAME?", "formula error"},
		{plain + `="007",secret`, "is a formula"},
		{plain + "a,secret\xe4", "legacy encoding"},
		{"[{\"username\":\"\xe4\",\"password\":\"secret\"}]", "legacy encoding"},
		{plain + "a," + bcrypt, "looks like a hash"},
		{plain + "a," + digest, "looks like a hash"},
		{plain + "a," + digest[:32], "looks like a hash"},
		{"username,password,salt\na,secret,secret", "looks like a hash"},
		{"username,password,password_hash\na,secret," + digest, "only one of"},
		{hashed + "a," + digest, "ends before its salt"},
		{hashed + "a," + digest[:32] + ",s", "MD5"},
		{hashed + "a," + digest[:40] + ",s", "SHA-1"},
		{hashed + "a," + digest + digest + ",s", "SHA-512"},
		{hashed + "a,pbkdf2_sha256$1000$secret$secret", "pbkdf2"},
		{hashed + "a,secret,s", "unknown kind"},
		{hashed + "a," + bcrypt[:50], "line 2: "},
		{"a:secret", "not hashed"},
		{"a:" + bcrypt + "\nsecret\nb:", "line 2: missing colon"},
		{"a:$apr1$secret$secret", "apr1"},
		{"a:$7$101$secret", "line 1: "},
		{"[\n" + entry + ",\n{\n" + entry[1:] + "\n]", "line 3 (entry 2): the user name is also on line 2 (entry 1)"},
		{"[" + entry, "truncated"},
		{"[" + entry + ",]", "not valid JSON"},
		{"[" + entry + "][]", "more data"},
		{`[{"password":secret}]`, "entry 1 is not valid JSON"},
		{`["secret"]`, "want an object"},
		{`{"data":[` + entry + `]}`, "want an array"},
		{`[{"username":"a"}]`, "password is empty"},
		{`[{"username":"a","password":["secret"]}]`, "must be a string"},
		{`[{"username":"a","user_id":"b","password":"secret"}]`, "two fields"},
		{"PK\x03\x04", "workbook"},
		{"--x\r\nContent-Disposition: form-data\r\n", "--data-binary"},
		{`{"format":"rocketmqtt-export"}`, "rocketmqtt import"},
		{"```json\n" + entry, "code fence"},
	}...)
}

func TestInvalidFiles(t *testing.T) {
	for _, c := range invalidFiles() {
		_, err := read(c[0])
		if !errors.Is(err, userfile.ErrInvalid) || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%q: want %q, got %v", c[0], c[1], err)
		} else if strings.Contains(err.Error(), "secret") || strings.Contains(err.Error(), digest[:8]) {
			t.Errorf("%q: the error quotes a secret: %v", c[0], err)
		}
	}
}

func TestJSONIsTruncatedAtEveryByte(t *testing.T) {
	const entry = `{"username": "a", "password": "\u00fc", "disabled": true, "n": -1.5e3}`
	second := strings.Replace(entry, `"a"`, `"b"`, 1)

	// The key is the part from which the format is recognized.
	for start, rest := range map[string]string{
		"[" + entry:    " ,\n" + second + "\n]",
		entry + "\n{":  second[1:],
		`{"clients":[`: entry + ", " + second + ` ], "roles": [{}] }`,
	} {
		for n := range len(rest) {
			if _, err := read(start + rest[:n]); !errors.Is(err, userfile.ErrInvalid) || !strings.Contains(err.Error(), "truncated") {
				t.Errorf("%q: %v", start+rest[:n], err)
			}
		}
	}
}

func TestRowsAreLimited(t *testing.T) {
	for start, filler := range map[string]string{"": "x", plain: ",", plain + `a,"`: "\n", `[{"a":"`: "x", `[{}`: " "} {
		in := strings.NewReader(start + strings.Repeat(filler, 1<<20))
		r := userfile.NewReader(in)
		if len(slices.Collect(r.Users)) > 0 || !errors.Is(r.Err(), userfile.ErrInvalid) || in.Len() == 0 {
			t.Errorf("%q: %v, with %d bytes left", start, r.Err(), in.Len())
		}
	}
}

func TestReadErrorDoesNotShortenAPassword(t *testing.T) {
	r := userfile.NewReader(io.MultiReader(strings.NewReader(plain+strings.Repeat("\n", 5000)+"a,sec"), iotest.ErrReader(os.ErrClosed)))
	if got := slices.Collect(r.Users); len(got) > 0 || !errors.Is(r.Err(), os.ErrClosed) {
		t.Fatal(got, r.Err())
	}
}

// isEMQX reports whether text has the size of a SHA-256 hash that EMQX 4 has exported.
func isEMQX(text string) bool {
	stored, err := base64.StdEncoding.DecodeString(text)
	return err == nil && (len(stored) == 64 || len(stored) == 68)
}

// FuzzReader checks that every user has exactly one credential, and that a password that
// encoding/csv has written is either read back unchanged or refused.
func FuzzReader(f *testing.F) {
	for file := range validFiles() {
		f.Add(file)
	}
	for _, file := range databaseFiles() {
		f.Add(expand(file))
	}
	for _, c := range invalidFiles() {
		f.Add(c[0])
	}
	f.Fuzz(func(t *testing.T, text string) {
		all, err := read(text)
		if !errors.Is(err, userfile.ErrInvalid) && (err != nil || len(all) == 0) {
			t.Fatal(all, err)
		}
		for _, u := range all {
			if (u.Password == "") == (u.Hash == "") || u.Validate() != nil {
				t.Fatalf("%+v", u)
			}
		}
		file := bytes.NewBufferString(plain)
		testutil.Must(t, csv.NewWriter(file).WriteAll([][]string{{"a", text}}))
		if all, err := read(file.String()); err == nil && (len(all) != 1 || (all[0].Password != text && !isEMQX(text))) {
			t.Fatalf("%q became %+v", text, all)
		}
	})
}
