//go:build mosquitto || long

package tools

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// variant is one of the three ways to run a tool.
type variant int

const (
	original   variant = iota // mosquitto's program
	linked                    // our program under that name
	subcommand                // rocketmqtt pub, sub or passwd
)

func (v variant) String() string { return [...]string{"mosquitto", "link", "subcommand"}[v] }

var generatedID = regexp.MustCompile(`^(?:mosq-\w{18}|rocketmqtt-\w{10}|(prefix-)\d+)$`)

func testdata(name string) string {
	path, _ := filepath.Abs(filepath.Join("testdata", name)) // a wrong path makes the test fail
	return path
}

// result is what a user sees of a run.
type result struct {
	stdout, stderr string
	status         int
}

// invocation describes a run of a tool in dir, which is also its home directory.
type invocation struct {
	tool, dir, stdin string
	args, env        []string
}

func (i invocation) run(t *testing.T, v variant) result {
	t.Helper()
	program, args := "mosquitto_"+i.tool, i.args
	binary, err := broker.Binary()
	if err != nil {
		t.Fatal(err)
	}
	switch v {
	case linked:
		program = filepath.Join(i.dir, program)
		if err := os.Symlink(binary, program); err != nil {
			t.Fatal(err)
		}
	case subcommand:
		program, args = binary, append([]string{i.tool}, args...)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = i.dir, strings.NewReader(i.stdin), &stdout, &stderr
	cmd.Env = append([]string{"HOME=" + i.dir, "TZ=UTC", "SSL_CERT_FILE=" + testdata("other-ca.crt")}, i.env...)
	err = cmd.Run()
	if cmd.ProcessState == nil || ctx.Err() != nil {
		t.Fatalf("%s %q: %v (mosquitto's tools are in the Debian packages mosquitto and mosquitto-clients)\n%s",
			program, args, err, &stderr)
	}
	return result{stdout.String(), strings.ReplaceAll(stderr.String(), i.dir+"/", ""), cmd.ProcessState.ExitCode()}
}

// newDir creates a directory with the given files. Its path is short enough for a Unix socket.
func newDir(t *testing.T, files map[string]string) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "tools")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

var word = regexp.MustCompile(`'[^']*'|[^ ]+`)

// split splits a command line at spaces outside single quotes. It replaces T/ with the path of
// testdata, and makes the given further replacements.
func split(line string, replacements ...string) (args []string) {
	replacer := strings.NewReplacer(append(replacements, "T/", testdata("")+"/")...)
	for _, w := range word.FindAllString(line, -1) {
		args = append(args, replacer.Replace(strings.Trim(w, "'")))
	}
	return args
}

// each runs a subtest for every case. Several run at once, because some wait for a timeout.
func each[T any](t *testing.T, cases []T, name func(T) string, test func(*testing.T, T)) {
	t.Helper()
	slots := make(chan struct{}, 6)
	var all sync.WaitGroup
	for _, c := range cases {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			t.Run(name(c), func(t *testing.T) { test(t, c) })
		})
	}
	all.Wait()
}
