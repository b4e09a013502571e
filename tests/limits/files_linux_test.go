//go:build slow || long

package limits

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// replaceFile renames a new version of a file into place.
func replaceFile(t *testing.T, path, text string) {
	t.Helper()
	testutil.Must(t, os.WriteFile(path+".new", []byte(text), 0o600))
	testutil.Must(t, os.Rename(path+".new", path))
}

// passwordLines returns a password file in which the users device-0 and so on have the password
// "secret".
func passwordLines(t *testing.T, users int) string {
	t.Helper()
	hash, err := auth.HashPassword("secret", 1)
	testutil.Must(t, err)
	var text strings.Builder
	for i := range users {
		fmt.Fprintf(&text, "device-%d:%s\n", i, hash)
	}
	return text.String()
}

func logIn(b *broker.Broker, device int) error {
	p := hello(mqtt.V5, "")
	p.HasUsername, p.Username, p.HasPassword, p.Password = true, fmt.Append(nil, "device-", device), true, []byte("secret")
	c, _, err := mqtttest.Open(b.TCP, p)
	if err != nil {
		return err
	}
	return c.Close()
}

func awaitLog(t *testing.T, b *broker.Broker, text string, count int) {
	t.Helper()
	testutil.Eventually(t, "the log says "+text, func() bool { return strings.Count(b.Log(), text) >= count })
}

// A reload shares the unchanged users, and no user keeps an old version of the file alive.
func TestEnrollingIntoLargePasswordFile(t *testing.T) {
	const users, added = 20_000, 10
	path := filepath.Join(t.TempDir(), "passwords")
	lines := strings.SplitAfter(passwordLines(t, users+added), "\n")
	replaceFile(t, path, strings.Join(lines[:users], ""))
	b := startSmall(t, "passwordFile="+path)
	for i := range added {
		replaceFile(t, path, strings.Join(lines[:users+i+1], ""))
		b.Reload()
		awaitLog(t, b, "configuration reloaded", i+1)
		testutil.Must(t, logIn(b, users+i))
	}
	expectPeakBelow(t, b, smallLimit)
}

func TestFileOutgrowsMemoryLimit(t *testing.T) {
	for key, large := range map[string]string{
		"passwordFile": passwordLines(t, 200_000),
		"aclFile":      strings.Repeat("pattern read devices/%u/#\n", 400_000),
	} {
		t.Run(key, func(t *testing.T) {
			dir := t.TempDir()
			passwords, acl := filepath.Join(dir, "passwordFile"), filepath.Join(dir, "aclFile")
			replaceFile(t, passwords, passwordLines(t, 1))
			replaceFile(t, acl, "pattern read devices/%u/#\n")
			b := startSmall(t, "passwordFile="+passwords, "aclFile="+acl)

			replaceFile(t, filepath.Join(dir, key), large)
			awaitLog(t, b, "raise memoryLimit", 1)
			b.Reload()
			awaitLog(t, b, "configuration reloaded", 1)
			testutil.Must(t, logIn(b, 0))
			expectPeakBelow(t, b, smallLimit)
		})
	}
}

// A file that is too large for memoryLimit does not prevent a startup, and can still be edited.
func TestLargeFileAtStartup(t *testing.T) {
	path, comments := filepath.Join(t.TempDir(), "passwords"), strings.Repeat("# a retired device\n", 500_000)
	replaceFile(t, path, comments+passwordLines(t, 1))
	b := startSmall(t, "passwordFile="+path)
	awaitLog(t, b, "is too large for memoryLimit", 1)
	replaceFile(t, path, comments+passwordLines(t, 2))
	testutil.Eventually(t, "the new user can connect", func() bool { return logIn(b, 1) == nil })
}
