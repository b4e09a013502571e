//go:build long

package rocketmqtest

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// childEnv makes this test binary start a cluster and wait, instead of running tests.
const childEnv = "ROCKETMQTEST_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(childEnv) != "" {
		os.Exit(child())
	}
	os.Exit(Main(m))
}

func child() int {
	c, err := Launch(Options{Version: fastestVersion})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	fmt.Println(c.dir, c.NameServer().PID(), c.Broker(0).PID())
	_, _ = os.Stdin.Read(make([]byte, 1)) // blocks until the parent kills this process
	return 0
}

// The servers exit when the test process is killed.
func TestServersDieWithTheTest(t *testing.T) {
	Need(t, fastestVersion)
	exe, err := os.Executable()
	testutil.Must(t, err)
	cmd := exec.CommandContext(t.Context(), exe)
	cmd.Env = append(os.Environ(), childEnv+"=1")
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	testutil.Must(t, err)
	defer stdin.Close()
	out, err := cmd.StdoutPipe()
	testutil.Must(t, err)
	testutil.Must(t, cmd.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	testutil.Must(t, err)
	testutil.Must(t, cmd.Process.Kill())
	_ = cmd.Wait()

	var dir string
	var pids [2]int
	if _, err := fmt.Sscan(strings.TrimSpace(line), &dir, &pids[0], &pids[1]); err != nil {
		t.Fatalf("%q: %v", line, err)
	}
	for _, pid := range pids {
		testutil.Eventually(t, fmt.Sprintf("server %d exits with its test", pid), func() bool { return syscall.Kill(pid, 0) != nil })
	}
	testutil.Must(t, os.RemoveAll(dir))
}
