package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// By default, the console listens only on loopback unless it has users and TLS. Without users, it
// is off if clients are restricted.
func TestConsole(t *testing.T) {
	hash, err := auth.HashPassword("secret", 1)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	passwords, users, acl := file("passwords", "dev:"+hash), file("users", "alice:"+hash+":operator"), file("acl", "topic read #")
	for _, c := range []struct {
		set  []string
		port Port
		host string
	}{
		{nil, 9091, localhost},
		{[]string{"passwordFile=" + passwords}, Off, localhost},
		{[]string{"aclFile=" + acl}, Off, localhost},
		{[]string{"httpAclUrl=https://h/acl"}, Off, localhost},
		{[]string{"passwordFile=" + passwords, "consolePort=9000"}, 9000, localhost},
		{[]string{"passwordFile=" + passwords, "login=anonymous", "mqttWsLogin=file"}, Off, localhost},
		{[]string{"passwordFile=" + passwords, "consoleUsers=" + users}, 9091, localhost},
		{[]string{"consolePassword=long-enough"}, 9091, localhost},
		{[]string{"consolePassword=long-enough", "consoleAddress=*"}, 9091, allInterfaces},
		{[]string{"consolePassword=long-enough", "consoleCertFile=c", "consoleKeyFile=k"}, 9091, allInterfaces},
		{[]string{"enableTlsServer=true", "needClientAuth=true", "sslCaCertFile=ca"}, Off, localhost},
		{[]string{"consolePassword=long-enough", "consoleAddress=127.0.0.1"}, 9091, "127.0.0.1"},
		{[]string{"exporterPort=9091"}, Off, localhost}, // the explicit key wins
		{[]string{"consolePort=off", "consoleUsers=" + users}, Off, localhost},
	} {
		got, _ := mustLoad(t, Options{Set: c.set})
		if got.Console.Port != c.port || !slices.Equal(got.Console.Address, []string{c.host}) {
			t.Errorf("%q: got port %v on %q, want %v on %s", c.set, got.Console.Port, got.Console.Address, c.port, c.host)
		}
	}
	for text, set := range map[string][]string{
		"to other machines without authentication": {"consoleAddress=*"},
		"are both 1883": {"consolePort=1883"},
	} {
		if _, _, err := Load(Options{Set: set}); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%q: %v, want %q", set, err, text)
		}
	}
}
