//go:build unix

package main

import (
	"os"
	"os/user"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// confWith writes a mosquitto.conf with a listener and the given lines, and returns its flag.
func (m *machine) confWith(lines ...string) string {
	m.t.Helper()
	listener := "listener " + porttest.Port(m.t) + " 127.0.0.1\nallow_anonymous true"
	return "-c " + writeMosquittoConf(m.t, m.t.TempDir(), append(lines, listener)...)
}

func TestMosquittoConfPersistsByDefault(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.fillStore(m.confWith("user root"))
	m.expectStore(m.confWith("user root"))
	m.expectStore(m.confWith("user root", "persistence true"))
	m.expectStore(m.confWith("user root", "persistence_location "+m.home))
}

func TestMosquittoConfWithNowhereToStore(t *testing.T) {
	for name, tt := range map[string]struct {
		location string
		isTaken  bool
	}{
		"an unusable location":       {location: os.DevNull},
		"another broker's directory": {isTaken: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, lines := newMachine(t), []string{"user root"}
			if tt.isTaken {
				_, stop := m.serve(m.home, m.confWith(lines...))
				defer stop()
			}
			if tt.location != "" {
				lines = append(lines, "persistence_location "+tt.location)
			}
			out, err := m.command(m.home, m.confWith(lines...)).CombinedOutput()
			if err == nil {
				t.Fatalf("the broker has started:\n%s", out)
			}

			line := advised(t, string(out), `(persistence_location) DIR`) + " " + m.state
			m.fillStore(m.confWith("user root", line))
			m.expectStore(m.confWith("user root", line))
			m.startOnce(m.confWith(append(lines, advised(t, string(out), `(persistence false)`))...))
		})
	}
}

// The test only loads and checks, so that a fault cannot write to the root directory.
// tests/dist/swap starts a broker there.
func TestNoUnaskedStoreInRootDirectory(t *testing.T) {
	m := newMachine(t)
	t.Chdir("/")
	for line, isRefused := range map[string]bool{
		"": true, "persistence_file a.db": true,
		"persistence false": false, "persistence true": false, "persistence_location " + m.state: false,
	} {
		l, err := (&source{Conf: writeMosquittoConf(t, m.conf, line), located: true}).loadWith(brokerFlags{})
		testutil.Must(t, err)
		err = l.checkWorkDir()
		if (err != nil) != isRefused || (isRefused && !strings.Contains(err.Error(), "persistence_location DIR")) {
			t.Errorf("%q: got %v", line, err)
		}
	}
}

// A directory that no line asks for must not be a reason to stay root. Only root can switch users.
func TestDefaultStoreBelongsToAccount(t *testing.T) {
	t.Parallel()
	home, err := os.MkdirTemp("", "home") //nolint:usetesting // other users cannot enter t.TempDir
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, os.RemoveAll(home)) })
	testutil.Must(t, os.Chmod(home, 0o755))
	want, err := user.Current()
	if os.Geteuid() == 0 {
		want, err = user.Lookup("nobody")
	}
	testutil.Must(t, err)

	m := newMachine(t)
	expectOwner := func(uid string, lines ...string) {
		t.Helper()
		log := m.startOnce(m.confWith(lines...))
		for _, path := range []string{m.home + "/rocketmqtt-data", m.home + "/rocketmqtt-data/store"} {
			info, err := os.Stat(path)
			testutil.Must(t, err)
			if got := strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Uid)); got != uid {
				t.Errorf("%s belongs to %s, want %s:\n%s", path, got, uid, log)
			}
		}
	}
	expectOwner(strconv.Itoa(os.Geteuid())) // the account cannot enter this home
	m.home = home
	expectOwner(want.Uid, "user nobody")
}
