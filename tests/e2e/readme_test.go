package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const repository = "../.."

// The quick start commands in README.md work as written, and print the output that the README
// shows. The test overrides their ports and data directory through the environment. It then goes on
// to init and to an upgrade, after which an enrolled device gets its pending message.
func TestReadme(t *testing.T) {
	doc := readExample(t, "serve")
	home := newOperatorHome(t)
	env := append(quickStartEnv(t), "ROCKETMQTT_DATA_DIR="+home.dir+"/clone/data")
	serve := startShell(t, doc.serve, env...)
	serve.await("msg=ready")
	client := startShell(t, doc.client, env...)
	testutil.Eventually(t, fmt.Sprintf("%q printed", doc.printed), func() bool {
		return strings.Contains(client.String(), doc.printed+"\n")
	})
	serve.signal(syscall.SIGINT)
	testutil.Eventually(t, "the broker's exit", serve.hasExited)

	home.secureAndReplaceClone()
	home.secureAndUpgradeArchive()
}

func quickStartEnv(t *testing.T) []string {
	return []string{
		"ROCKETMQTT_MQTT_PORT=" + porttest.Port(t), "ROCKETMQTT_MQTT_WS_PORT=" + porttest.Port(t), "ROCKETMQTT_EXPORTER_PORT=off",
		"ROCKETMQTT_CONSOLE_PORT=off", "ROCKETMQTT_DATA_DIR=" + t.TempDir(),
		// With the flag e, these override the Makefile. The build then reuses the packages of
		// broker.Binary, also under a plain "go test".
		"MAKEFLAGS=e", "CGO_ENABLED=0", "GOFLAGS=" + os.Getenv("GOFLAGS"),
	}
}

// example is a command that starts a broker, the pub and sub commands after it, and their output.
type example struct{ serve, client, printed string }

func readExample(t *testing.T, marker string) example {
	t.Helper()
	m := findIn(t, "README.md", codeBlock(marker)+"(?s).*?```sh\n([^`]+ pub [^`]+ sub [^`]+)\n```\n+`([^`]+)` is printed")
	return example{m[0], m[1], m[2]}
}

// codeBlock returns the pattern of the code block after the comment <!-- marker -->.
func codeBlock(marker string) string { return "<!-- " + marker + " -->\n```sh\n([^`]+)\n```\n" }

// findIn returns the submatches of a pattern in a file of the repository.
func findIn(t *testing.T, file, pattern string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, file))
	testutil.Must(t, err)
	m := regexp.MustCompile(pattern).FindStringSubmatch(string(text))
	if m == nil {
		t.Fatalf("%s does not match %q", file, pattern)
	}
	return m[1:]
}

// shell is a script that runs in its own process group.
type shell struct {
	testutil.LogBuffer
	t      *testing.T
	pid    int
	exited chan struct{}
}

// startShell runs script in the root of the repository until the test ends.
func startShell(t *testing.T, script string, env ...string) *shell {
	t.Helper()
	s := &shell{t: t, exited: make(chan struct{})}
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir, cmd.Env = repository, append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = s, s
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = 2 * testutil.Timeout
	testutil.Must(t, cmd.Start())
	s.pid = cmd.Process.Pid
	go func() {
		defer close(s.exited)
		_ = cmd.Wait() // a signal ends the script
	}()
	t.Cleanup(func() {
		s.signal(syscall.SIGTERM)
		if !testutil.Within(testutil.Timeout, s.hasExited) {
			s.signal(syscall.SIGKILL)
			<-s.exited
			t.Errorf("%q did not stop", script)
		}
		if t.Failed() {
			t.Logf("output of %q:\n%s", script, s)
		}
	})
	return s
}

// await waits for output that matches the pattern. Its timeout allows for compiling the broker.
func (s *shell) await(pattern string) {
	s.t.Helper()
	want := regexp.MustCompile(pattern)
	testutil.Within(10*time.Minute, func() bool { return s.hasExited() || want.MatchString(s.String()) })
	if !want.MatchString(s.String()) {
		s.t.Fatalf("the output does not match %s", pattern)
	}
}

// signal signals the shell and its children, as a terminal does.
func (s *shell) signal(sig syscall.Signal) { _ = syscall.Kill(-s.pid, sig) }

func (s *shell) hasExited() bool {
	select {
	case <-s.exited:
		return true
	default:
		return false
	}
}
