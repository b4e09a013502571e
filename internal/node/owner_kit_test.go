package node_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// spreadTime is enough for a ban or a user to reach all nodes, and for a file to be reloaded.
const spreadTime = 6 * time.Second

// loginAs uses the password of writeLogins. The empty name stays anonymous.
func loginAs(name string) mqtttest.Option {
	return func(c *mqtt.Connect) {
		if name != "" {
			c.HasUsername, c.Username, c.HasPassword, c.Password = true, []byte(name), true, []byte("secret")
		}
	}
}

// writeLogins writes a password file, and returns its path. An empty path creates a new file. A
// space and an option may follow each name.
func writeLogins(t *testing.T, path string, users ...string) string {
	hash, err := auth.HashPassword("secret", 1)
	testutil.Must(t, err)
	var text strings.Builder
	for _, user := range users {
		name, option, _ := strings.Cut(user, " ")
		text.WriteString(name + ":" + hash + " " + option + "\n")
	}
	if path == "" {
		path = filepath.Join(t.TempDir(), "passwords")
	}
	testutil.Must(t, os.WriteFile(path, []byte(text.String()), 0o600))
	return path
}

// visit connects, checks the reason code, and drops the connection.
func (s *simulated) visit(id, user string, want mqtt.ReasonCode, options ...mqtttest.Option) *mqtt.Connack {
	s.t.Helper()
	c := s.Dial(mqtt.V5)
	c.MustSend(mqtttest.Hello(id, append(options, loginAs(user))...))
	ack := mqtttest.Expect[mqtt.Connack](c)
	if ack.Code != want {
		s.t.Fatalf("%q with the ID %q got %v, want %v", user, id, ack.Code, want)
	}
	_ = c.Close() // the broker may have closed it first
	time.Sleep(time.Second / 10)
	return ack
}

// prepareRestarts returns a function that starts a standalone node, always with the same data.
func prepareRestarts(t *testing.T, settings ...string) (start func(more ...string) *simulated) {
	dir, disk := t.TempDir(), crashfs.WithoutCrashes()
	disk.Limit(10 << 30)
	options := nodetest.Options{Control: node.Control{Host: node.Host{Disk: disk}}}
	return func(more ...string) *simulated {
		return &simulated{t: t, harness: nodetest.Start(t, nodetest.Config(t, dir, slices.Concat(settings, more)...), options)}
	}
}
