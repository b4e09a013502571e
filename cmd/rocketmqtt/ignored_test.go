//go:build unix

package main

import (
	"bufio"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A password file beside a mosquitto.conf that admits everyone is refused, and the printed remedy
// secures the broker.
func TestBypassedLoginIsRefusedUntilItsRemedyIsApplied(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), porttest.Port(t)
	conf := writeMosquittoConf(t, dir, "user root", "listener "+port+" 127.0.0.1", "allow_anonymous true")
	flags := []string{"-c", conf, "--set", "passwordFile=" + passwordFileWith(t, "admin")}

	var remedy []string
	for _, command := range []string{"serve", "serve --test-config", "check"} {
		code, _, stderr := run(t, slices.Concat(strings.Fields(command), flags)...)
		remedy = regexp.MustCompile(`passwordFile \(--set\) has no effect .*mosquitto.conf:3\); use (.*)`).FindStringSubmatch(stderr)
		if code != exitUsage || remedy == nil {
			t.Fatalf("%s exits with status %d:\n%s", command, code, stderr)
		}
	}

	_, stop := serveUntilReady(t, rocketmqtt(t, append(flags, strings.Fields(remedy[1])...)...))
	defer stop(syscall.SIGTERM)
	_, _, err := mqtttest.Open("127.0.0.1:"+port, mqtttest.Hello("guest", withPassword("admin", "wrong")))
	if !mqtttest.IsRefused(err, mqtt.BadUserNameOrPassword) {
		t.Errorf("a wrong password yields %v", err)
	}
	mqtttest.Connect(t, "127.0.0.1:"+port, mqtttest.Hello("owner", withPassword("admin", "leaked")))
}

// A reload logs a new warning once. If a restriction has no effect, the broker keeps running, and
// status shows a problem until the file is corrected.
func TestReloadReportsSettingWithoutEffect(t *testing.T) {
	t.Parallel()
	conf := t.TempDir()
	settings := "mqttPort=0\nmqttWsPort=off\nconsolePort=off\nexporterPort=off\ndataDir=${confDir}/data\n"
	write := func(text string) {
		testutil.Must(t, os.WriteFile(filepath.Join(conf, "service.conf"), []byte(text), 0o600))
	}
	write(settings)
	cmd := rocketmqtt(t, "serve", "--conf", conf)
	pipe, err := cmd.StderrPipe()
	testutil.Must(t, err)
	testutil.Must(t, cmd.Start())
	lines := bufio.NewScanner(pipe)
	waitFor(t, lines, "msg=ready")

	for _, step := range []struct {
		line                 string
		isLogged, isRejected bool
	}{{"quicPort=1", true, false}, {"quicPort=1", false, false}, {"jwtClaims=aud=a", true, true}, {"", false, false}} {
		write(settings + step.line)
		testutil.Must(t, cmd.Process.Signal(syscall.SIGHUP))
		log := ""
		for !strings.Contains(log, "reloaded") && lines.Scan() {
			log += lines.Text()
		}
		if strings.Contains(log, "service.conf:6) has no effect") != step.isLogged {
			t.Errorf("%+v: log %q", step, log)
		}
		testutil.Eventually(t, "status to follow "+step.line, func() bool {
			_, status, _ := run(t, "status", "--conf", conf)
			return strings.Contains(status, "Version") && strings.Contains(status, "ConfigurationNotReloaded") == step.isRejected
		})
	}
	testutil.Must(t, cmd.Process.Signal(syscall.SIGTERM))
	_, _ = io.Copy(io.Discard, pipe)
	testutil.Must(t, cmd.Wait())
}
