package main

import (
	"crypto/rand"
	"encoding/binary"
	"os"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// fromPowerShell returns text as the > of Windows PowerShell writes it.
func fromPowerShell(text string) string {
	b, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+strings.ReplaceAll(text, "\n", "\r\n"))))
	return string(b)
}

func withLoneCR(text string) string { return strings.ReplaceAll(text, "\n", "\r") }

func TestCheckNamesWhatAnEditorDid(t *testing.T) {
	ca, dir := certtest.Root(t, "ca"), t.TempDir()
	cert, crl := certtest.PEM(ca), ca.CRLPEM()
	certFile, keyFile := certtest.Write(t, dir, "cert", cert), certtest.Write(t, dir, "key", ca.KeyPEM())
	for _, c := range []struct {
		key, text string
		code      int
		says      string
	}{
		{"passwordFile", "# users\rann:x\r", 0, "file:1: a lone carriage return"},
		{"consoleUsers", "# users\rann:x\r", 0, "file:1: a lone carriage return"},
		{"consoleUsers", "ann:x\rbob:x\r", exitUsage, "file:1: a lone carriage return"},
		{"aclFile", "topic readwrite #\ntopic read locks/#\n", exitUsage, `file:2: "locks/#": read has no effect`},
		{"jwtSecretFile", fromPowerShell(rand.Text() + "\n"), 0, "is in UTF-16"},
		{"jwtKeyFile", fromPowerShell(cert), 0, "jwtKeyFile"},
		{"jwtKeyFile", "\ufeff" + cert + cert, 0, "file:1: the PEM block cannot be read: the line begins with an invisible"},
		{"listener.t.caFile", cert + withLoneCR(cert), 0, "a lone carriage return"},
		{"listener.t.crlFile", fromPowerShell(crl), 0, "crlFile"},
		{"listener.t.crlFile", crl + "\ufeff" + crl, exitUsage, "byte order mark"},
	} {
		settings := []string{"port=8884", "certFile=" + certFile, "keyFile=" + keyFile, "caFile=" + certFile}
		for i := range settings {
			settings[i] = "listener.t." + settings[i]
		}
		args := []string{"check"}
		for _, setting := range testutil.LastSettings(append(settings, c.key+"="+certtest.Write(t, dir, "file", c.text))) {
			args = append(args, "--set", setting)
		}
		out, err := rocketmqtt(t, args...).CombinedOutput()
		if code := exitCode(t, err); code != c.code || !strings.Contains(string(out), c.says) {
			t.Errorf("%s: want status %d and %q, got %d and\n%s", c.key, c.code, c.says, code, out)
		}
	}
}

func TestPasswdEditsWhatTheBrokerReads(t *testing.T) {
	hash, err := auth.HashPassword("secret", 1)
	testutil.Must(t, err)
	text := "ann:" + hash + "\nbob:" + hash + "\n"
	for before, want := range map[string]string{
		"\ufeff" + text:      "bob:" + hash + "\n",
		fromPowerShell(text): "bob:" + hash + "\r\n",
		withLoneCR(text):     withLoneCR(text), // deleting the first line would delete bob too
	} {
		file := certtest.Write(t, t.TempDir(), "passwords", before)
		code, out := passwd(t, "", "--delete", file, "ann")
		if after, err := os.ReadFile(file); err != nil || string(after) != want || (code == 0) == (before == want) {
			t.Errorf("%q became %q, with status %d: %s", before, after, code, out)
		}
	}
}

func TestImportOfDynamicSecurityFromAnEditor(t *testing.T) {
	sample, err := os.ReadFile("../../internal/ops/transfer/dynsec/testdata/dynamic-security.json")
	testutil.Must(t, err)
	for text, want := range map[string]string{
		fromPowerShell(string(sample)): "the file contains 5 users",
		"```json\n" + string(sample):   "code fence",
	} {
		out, _ := rocketmqtt(t, "import", "--dry-run", certtest.Write(t, t.TempDir(), "file", text)).CombinedOutput()
		if !strings.Contains(string(out), want) {
			t.Errorf("got %s, want %q", out, want)
		}
	}
}
