package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// runShell runs a shell in which rocketmqtt is this test binary, and returns the words it prints.
func runShell(t *testing.T, shell string, args ...string) string {
	t.Helper()
	exe, err := os.Executable()
	testutil.Must(t, err)
	dir := t.TempDir()
	testutil.Must(t, os.Symlink(exe, filepath.Join(dir, "rocketmqtt")))
	cmd := exec.CommandContext(t.Context(), shell, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), asMain, "HOME="+dir, "PATH="+dir+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", shell, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func TestCompletionInBash(t *testing.T) {
	const script = `source <(rocketmqtt completion bash)
		compopt() { echo "$@"; }
		read -r _ _ function _ <<<"$(complete -p rocketmqtt)"
		for COMP_LINE; do COMP_POINT=${#COMP_LINE}; $function; echo "${COMPREPLY[*]} |"; done`
	got := runShell(t, "bash", "-c", script, "bash",
		"rocketmqtt ret", "rocketmqtt bans ", "rocketmqtt clients --console http://a:b@c:1 --state=o", "rocketmqtt sub --cafile ")
	if want := "retained retire | list add delete | online offline | -o default |"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCandidates(t *testing.T) {
	for line, want := range map[string]string{
		"--vers": "--version", "--data-d": "--data-dir", "status --data-dir ": ":dirs", "backup ": ":files", "passwd ": ":files",
		"bans add -y ": "client user address", "bans add user ": "", "clients kick --y": "--yes", "clients dev --sort l": "lag",
		"events --client --fo --fo": "--fold --follow", "--conf x cl": "clients", "pub --will-q": "--will-qos", "sub --fr": "--from",
		"completion ": "bash zsh fish", "__": "", "no such command ": "",
	} {
		code, out, _ := run(t, append([]string{"__complete"}, strings.Split(line, " ")...)...)
		var got []string
		for candidate := range strings.Lines(out) {
			got = append(got, strings.Fields(candidate)[0])
		}
		if code != exitOK || strings.Join(got, " ") != want {
			t.Errorf("%q: exit status %d and %q, want %q", line, code, got, want)
		}
	}
}

// The man page has every command and every flag, both of kong's model and of the other tools.
func TestManPage(t *testing.T) {
	_, page, _ := run(t, "man")
	page = strings.ReplaceAll(page, `\-`, "-")
	parser, err := newParser(os.Stdout, os.Stderr)
	testutil.Must(t, err)
	want := []string{"--will-topic", "--remove-retained"}
	for _, command := range parser.Model.Leaves(true) {
		path := command.Name
		for p := command.Parent; p != nil; p = p.Parent {
			path = p.Name + " " + path
		}
		want = append(want, `.SS "`+path+" ")
		for _, f := range command.Flags {
			if !f.Hidden {
				want = append(want, "--"+f.Name)
			}
		}
	}
	for _, text := range want {
		if !strings.Contains(page, text) {
			t.Errorf("the man page lacks %s", text)
		}
	}
}

func TestVersionFlag(t *testing.T) {
	_, want, _ := run(t, "version")
	if code, got, _ := run(t, "--version"); code != exitOK || got != want || !strings.HasPrefix(got, "rocketmqtt ") {
		t.Errorf("exit status %d and %q, want %q", code, got, want)
	}
}
