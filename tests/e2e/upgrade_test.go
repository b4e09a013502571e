package e2e

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// operatorHome is the home directory of someone who has run the quick start in ~/clone, and reads
// on. Nothing in its environment chooses a data directory.
type operatorHome struct {
	t         *testing.T
	dir, port string
	env       []string
}

func newOperatorHome(t *testing.T) *operatorHome {
	t.Helper()
	root, err := filepath.Abs(repository)
	testutil.Must(t, err)
	h := &operatorHome{t: t, dir: t.TempDir(), port: porttest.Port(t)}
	h.env = []string{
		"HOME=" + h.dir, "REPOSITORY=" + root, "SYSTEMD_UNIT_PATH=" + h.dir, "ROCKETMQ_MQTT_START_WAIT=60",
		"ROCKETMQTT_BIND_ADDRESS=127.0.0.1", "ROCKETMQTT_MQTT_TLS_PORT=" + h.port,
		"ROCKETMQTT_MQTT_WSS_PORT=off", "ROCKETMQTT_CONSOLE_PORT=off", "ROCKETMQTT_EXPORTER_PORT=off",
	}
	return h
}

func (h *operatorHome) run(script string) string {
	h.t.Helper()
	cmd := exec.Command("sh", "-ec", `PATH=$REPOSITORY:$PATH; `+script)
	cmd.Dir, cmd.Stderr = h.dir, h.t.Output()
	cmd.Env = append(cmd.Environ(), h.env...)
	out, err := cmd.Output()
	if err != nil {
		h.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// serve runs a script in the clone until its broker is ready, and returns the output so far.
func (h *operatorHome) serve(script string) (output string, stop func()) {
	h.t.Helper()
	s := startShell(h.t, `set -e; mkdir -p ~/clone; cd ~/clone; ln -sf "$REPOSITORY/rocketmqtt" .; `+script, h.env...)
	s.await("msg=ready")
	return s.String(), func() {
		s.signal(syscall.SIGINT)
		testutil.Eventually(h.t, "the broker's exit", s.hasExited)
	}
}

// leavePendingMessage enrolls a device, and publishes to it with the login that init has printed.
func (h *operatorHome) leavePendingMessage(conf, printed string) (receive func()) {
	h.t.Helper()
	password := strings.Fields(h.run("cp " + conf + "/ca.crt .; rocketmqtt users add pump-7 --conf " + conf))[1]
	to := " -h 127.0.0.1 -p " + h.port + " -t devices/pump-7/cmd -q 1 "
	device := "rocketmqtt sub" + to + "--cafile ca.crt -c -i pump-7 -u pump-7 -P " + password + " -W " + testutil.Timeout.String()
	h.run(device + " -E")
	h.run("rocketmqtt pub" + to + "-m open " + regexp.MustCompile(`--cafile \S+ -u app -P \S+`).FindString(printed))
	return func() {
		if got := h.run(device + " -C 1"); got != "open\n" {
			h.t.Errorf("the device received %q", got)
		}
	}
}

// secureAndReplaceClone follows the README. It then deletes the clone, and moves the installation.
func (h *operatorHome) secureAndReplaceClone() {
	printed, stop := h.serve(findIn(h.t, "README.md", codeBlock("init"))[0])
	if !strings.Contains(printed, "does not use the sessions and messages in "+h.dir+"/clone/data") {
		h.t.Errorf("init does not name the quick start's store:\n%s", printed)
	}
	receive := h.leavePendingMessage("mqtt", printed)
	stop()

	h.run("rm -r clone; mv mqtt moved")
	_, stop = h.serve("./rocketmqtt serve --conf ~/moved")
	receive()
	stop()
}

// secureAndUpgradeArchive follows the manual, with two archives of this version.
func (h *operatorHome) secureAndUpgradeArchive() {
	h.run(`mkdir -p rocketmqtt-NEW/bin rocketmqtt-NEW/conf
		cp "$REPOSITORY"/conf/*.conf rocketmqtt-NEW/conf
		cp "$REPOSITORY/bin/mqtt.sh" rocketmqtt-NEW/bin
		ln -s "$REPOSITORY/rocketmqtt" rocketmqtt-NEW/bin
		tar czf rocketmqtt-NEW.tar.gz rocketmqtt-NEW
		mv rocketmqtt-NEW rocketmqtt-OLD`)
	defer h.run(`for script in */bin/mqtt.sh; do "$script" stop; done`)

	printed := h.run("cd rocketmqtt-OLD\n" + findIn(h.t, "docs/start/secure.md", codeBlock("archive"))[0])
	receive := h.leavePendingMessage("rocketmqtt-OLD/conf", printed)
	h.run(findIn(h.t, "docs/operate/upgrading.md", codeBlock("archive"))[0])
	receive()
}
