package userfile

import (
	"errors"
	"strings"
	"testing"
)

func readNames(text string) (*Names, error) {
	return ReadNames(strings.NewReader(text), func(name string) bool { return name == "known,user" })
}

func TestNamesFromSpreadsheets(t *testing.T) {
	for _, text := range []string{
		"a \r\n\r\n b\u00a0\t",
		"\ufeffusername\r\na\r\n\ufeffusername\r\nb\r\n",
		"\xff\xfea\x00\r\x00\n\x00b\x00",
		"\"a\"\n\"\"\n\"b\",\n",
		";;\na;;\nb;;\n",
		"name;site\na;North, 2\n;\nb\n",
		"Name\tUser ID\n\"two\nlines\"\ta\nx\tb\n",
		"\"Site\",\"Device ID\"\n\"x\",\"a\"\n,b,\n",
		"sep=|\nuser|site\na|x\nb|y\n",
	} {
		if got, err := readNames(text); err != nil || strings.Join(got.List, " ") != "a b" {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}

func TestUnusualNamesStayWhole(t *testing.T) {
	for _, text := range []string{
		"CN=a,O=b\nCN=c, O=Acme\\, Inc.", "00:1a:2b:3c:4d:5e", "Signature|key|instance", "#1\nNULL", "user\nadmin",
		"salt\npepper", "REDIS0001", "a,b\nc\nd", "known,user", `CORP\tom`, `5"`, "{1234}", "a\nusername",
	} {
		if got, err := readNames(text); err != nil || strings.Join(got.List, "\n") != text {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}

func TestNamesAreRefusedWithoutQuotingThem(t *testing.T) {
	for text, want := range map[string]string{
		"username,plain_password\na,s3cret": "users import",
		"password;name\ns3cret;a":           "users import",
		"username|password\na|s3cret":       "users import",
		"a\nb:$7$101$s3cret":                "line 2: it seems to hold passwords",
		"known,user\na,s3cret":              "line 2: the row has several",
		"a,\nb,\nc,s3cret":                  "line 3: the row has several",
		"username\na;s3cret":                "several cells",
		"CN=a,s3cret==":                     "several cells",
		`"a","s3cret"`:                      "several cells",
		"name,device\na,b":                  "called username",
		"name,site\na,b,s3cret":             "more cells",
		"name,site\n,s3cret":                "missing",
		"\"s3cret\nb":                       "not closed",
		`["s3cret"]`:                        "JSON",
		"USER  CHANGED  OLD-PASSWORD-UNTIL": "first column",
		"8.61234E+14":                       "rounded",
		"8,61234E+14":                       "rounded",
		"s3cret\xe4":                        "UTF-8",
		"PK\x03\x04\x14\x00":                "workbook",
		strings.Repeat("s3cret", 50):        "longer",
	} {
		_, err := readNames(text)
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
