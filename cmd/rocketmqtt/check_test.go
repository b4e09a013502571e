package main

import (
	"bytes"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
)

func TestEveryFormOfCheckShowsWarnings(t *testing.T) {
	dir, native := t.TempDir(), t.TempDir()
	cert, key := certtest.SelfSigned(t, "broker", certtest.DaysLeft(-1, 30)).Files()
	passwords := certtest.Write(t, dir, "passwords", "no colon\n")
	acl := certtest.Write(t, dir, "acl", "topic readwrite #\ntopic readwrite news/*\n")
	consoleUsers := certtest.Write(t, dir, "operators", "# none\n")
	certtest.Write(t, native, "service.conf", filepath.ToSlash(strings.Join([]string{
		"passwordFile=" + passwords, "aclFile=" + acl, "enableTlsServer=true", "sslServerCertFile=" + cert, "sslServerKeyFile=" + key,
	}, "\n")))
	mosquittoConf := certtest.Write(t, dir, "mosquitto.conf", strings.Join([]string{
		"password_file " + passwords, "acl_file " + acl, "listener 8883", "certfile " + cert, "keyfile " + key,
	}, "\n"))
	warnings := []string{"the line is ignored", "is not a wildcard", "operators has no users", "expired on"}

	for _, c := range []struct {
		flags                     string
		nativeCode, mosquittoCode int
	}{
		{"", exitOK, exitOK},
		{"--summary", exitOK, exitOK},
		{"--quiet", exitOK, exitOK},
		{"--save saved", exitUsage, exitOK},
		{"--topic a", exitOK, exitOK},
		{"--topic a --client c --user ann", exitOK, exitOK},
		{"--topic a --listener absent", exitUsage, exitUsage},
		{"--user ann", exitUsage, exitUsage},
	} {
		for conf, wantCode := range map[string]int{native: c.nativeCode, mosquittoConf: c.mosquittoCode} {
			args := append([]string{"check", "--conf", conf, "--set", "consolePort=0", "--set", "consoleUsers=" + consoleUsers},
				strings.Fields(c.flags)...)
			out, err := rocketmqtt(t, args...).CombinedOutput()
			isNotShownOnce := func(warning string) bool { return strings.Count(string(out), warning) != 1 }
			if code := exitCode(t, err); code != wantCode || slices.ContainsFunc(warnings, isNotShownOnce) {
				t.Errorf("%q: want status %d and each of %q once, got %d and\n%s", args, wantCode, warnings, code, out)
			}
		}
	}
}

// Scripts read the answer from standard output. An error does not hide the warnings.
func TestCheckTopicWarnsOnStandardError(t *testing.T) {
	acl := certtest.Write(t, t.TempDir(), "acl", "topic readwrite #\ntopic readwrite news/*\n")
	for setting, answer := range map[string]string{"maxConn=7": "subscribe yes, acl:1\n", "passwordFile=absent": ""} {
		var stdout, stderr bytes.Buffer
		cmd := rocketmqtt(t, "check", "--set", "aclFile="+acl, "--set", setting, "--topic", "a/#")
		cmd.Stdout, cmd.Stderr = &stdout, &stderr
		_ = cmd.Run() // the test above checks the exit status
		if stdout.String() != answer || !strings.Contains(stderr.String(), "is not a wildcard") {
			t.Errorf("%s: stdout:\n%s\nstderr:\n%s", setting, &stdout, &stderr)
		}
	}
}
