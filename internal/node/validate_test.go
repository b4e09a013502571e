package node

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

const hashedAlice = "alice:$7$101$AAECAwQFBgcICQoL$" +
	"IpgH3VQ91wmfiqnHyCcv5LkCSTVCZJR4RN98JP+Z86mYpyKLciwvQFATmKYSP1f5GH3TSr/yHeGj1Fz1SoMhag==\n"

// confDir writes files to a temporary directory and returns its path. The arguments alternate
// between file names and contents.
func confDir(t *testing.T, files ...string) string {
	t.Helper()
	d := t.TempDir()
	for i := 0; i < len(files); i += 2 {
		if err := os.WriteFile(filepath.Join(d, files[i]), []byte(files[i+1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

func mustLoad(t *testing.T, o config.Options) (*config.Config, *config.Report) {
	t.Helper()
	c, r, err := LoadConfig(o)
	if err != nil {
		t.Fatal(err)
	}
	return c, r
}

// A file or hook that cannot be used is a configuration error, and the error reveals no secret.
func TestValidationErrors(t *testing.T) {
	conf := confDir(t, config.ServiceConf, "",
		"secret", "0123456789abcdef0123456789abcdef\n",
		"pem", "-----BEGIN PUBLIC KEY-----\n",
		"users", "alice:secret:operator",
		"admins", strings.Replace(hashedAlice, "alice", "admin", 1))
	const namesrv = "NAMESRV_ADDR=127.0.0.1:9876"
	for want, set := range map[string][]string{
		"passwordFile (--set): open ":                 {"passwordFile=missing"},
		"public keys belong in jwtKeyFile":            {"jwtSecretFile=pem"},
		"secret: no public key found":                 {"jwtKeyFile=secret"},
		"${topic} is not supported":                   {"httpLoginUrl=http://h/x?${topic}"},
		"the path of a file that contains the secret": {"jwtSecretFile=s3cret"},
		"header 1 is malformed":                       {"httpLoginUrl=http://h/x", "httpLoginHeaders=s3cret"},
		"users:1: the password":                       {"consoleUsers=users"},
		"already defines the user admin":              {"consoleUsers=admins", "consolePassword=long-enough"},
		"sslServerCertFile (default): open ":          {"enableTlsSever=true"},
		"rocketmqCaCertFile (--set): open /missing":   {namesrv, "rocketmqTls=true", "rocketmqCaCertFile=/missing"},
		"rocketmqCaCertFile (--set)":                  {namesrv, "rocketmqTls=true", "rocketmqCaCertFile=" + os.Args[0]},
	} {
		c, r, err := LoadConfig(config.Options{ConfDir: conf, Set: set})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: got %v, want %q", set, err, want)
		}
		if !errors.Is(err, config.ErrInvalid) || c != nil || r == nil {
			t.Errorf("%q: ErrInvalid %v, Config %v, Report %v", set, errors.Is(err, config.ErrInvalid), c, r)
		}
	}
}

// Errors in files are reported together with errors in keys, and a missing key is reported once.
func TestValidationReportsEachErrorOnce(t *testing.T) {
	for want, set := range map[int][]string{
		1: {"login=file"},
		2: {"lowWater=262144", "aclFile=" + filepath.Join(t.TempDir(), "missing")},
	} {
		if _, _, err := LoadConfig(config.Options{Set: set}); err == nil || strings.Count(err.Error(), "\n") != want {
			t.Errorf("%q: got %v, want %d errors", set, err, want)
		}
	}
}

func TestUserDenyNeedsAuthentication(t *testing.T) {
	conf := confDir(t, config.ServiceConf, "aclFile=acl", "passwords", hashedAlice,
		"acl", "topic readwrite #\nuser ann\ntopic deny vault/#\n")
	_, _, err := LoadConfig(config.Options{ConfDir: conf})
	if err == nil || !strings.Contains(err.Error(), "acl:3: the line applies to nobody") {
		t.Errorf("without authentication: %v", err)
	}
	mustLoad(t, config.Options{ConfDir: conf, Set: []string{"passwordFile=passwords"}})
}

func TestValidationWarnings(t *testing.T) {
	conf := confDir(t, config.ServiceConf, "", "passwords", hashedAlice, "empty", "# nobody\n", "short", "s3cret",
		"broken", "# users\n"+hashedAlice+"bob:plain\n", "acl", "user ann # note\n")
	if err := os.Chmod(filepath.Join(conf, "passwords"), 0o644); err != nil {
		t.Fatal(err)
	}
	for want, set := range map[string][]string{
		"every user of this machine can read":          {"passwordFile=passwords"},
		"has no users: add one with rocketmqtt passwd": {"passwordFile=empty"},
		"broken:3: the password is not hashed":         {"passwordFile=broken"},
		`acl:1: "ann # note": the comment is part`:     {"listener.a.port=1883", "mqttWsPort=off", "listener.a.aclFile=acl"},
		"a secret of 6 bytes can be brute-forced":      {"jwtSecretFile=short"},
	} {
		_, r := mustLoad(t, config.Options{ConfDir: conf, Set: set})
		if !slices.ContainsFunc(r.Warnings, func(w string) bool { return strings.Contains(w, want) }) {
			t.Errorf("%q: got %q, want %q", set, r.Warnings, want)
		}
	}
}

// A relative aclFile is resolved against the conf directory. Errors include their line numbers, and
// the report shows the number of rules.
func TestACLFile(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(config.ServiceConf, "aclFile=acl.conf\n")
	for text, want := range map[string]string{
		"topic a/#/b\n\ntopik x": ":1): acl.conf:1: \"a/#/b\": not a topic filter\nacl.conf:3: \"topik\"",
		"topic a\x00\x00":        "not a text file",
	} {
		write("acl.conf", text)
		if _, _, err := LoadConfig(config.Options{ConfDir: dir}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v\nwant %s", text, err, want)
		}
	}
	write("acl.conf", "\ufefftopic a\r\npattern read %c\r\n")
	c, r := mustLoad(t, config.Options{ConfDir: dir})
	if rules, err := loadACL(c.ACL.File); err != nil || !rules.For("c", "", nil).MayRead("c").Allowed {
		t.Errorf("%v, %v", rules, err)
	}
	for _, v := range r.Values {
		if v.Key == "aclFile" && (v.Value != filepath.Join(dir, "acl.conf") || !strings.HasSuffix(v.Source, ":1; rules: 2")) {
			t.Errorf("%+v", v)
		}
	}
	if _, _, err := LoadConfig(config.Options{Set: []string{"aclFile=" + filepath.Join(dir, "none")}}); err == nil {
		t.Error("a missing ACL file was accepted")
	}
}
