package ctl_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func (n *node) expectUsers(want int) {
	n.t.Helper()
	if page, err := n.Admin().StoredUsers("", "", 1); err != nil || page.Total != want {
		n.t.Errorf("%d users, want %d: %v", page.Total, want, err)
	}
}

func TestUserNamesReachScriptsUnchanged(t *testing.T) {
	n := start(t, admintest.Options{})
	names := []string{"00:1a:2b", "a,b", "a+b", "a/b", "a b", `<i>"\`, strings.Repeat("x", 256)}
	fromFile := ctl.Env{Stdin: strings.NewReader("\ufeff" + strings.Join(names, "\r\n") + "\r\n\r\na,b")}
	var singly strings.Builder
	for _, name := range names {
		singly.WriteString(n.output(ctl.Env{}, "users", "set", name))
	}
	for _, out := range []string{singly.String(), n.output(fromFile, "users", "set", "--file", "-")} {
		for i, line := range strings.SplitN(out, "\n", len(names)) {
			if name, password, _ := strings.Cut(line, "\t"); name != names[i] || len(password) < 20 {
				t.Errorf("line %d is %q", i+1, line)
			}
		}
	}
	n.expectUsers(len(names))
	for _, name := range names {
		n.output(ctl.Env{}, "users", "show", name)
		n.output(ctl.Env{}, "users", "delete", "-y", name)
	}
	n.expectUsers(0)
}

func TestChosenPassword(t *testing.T) {
	n := start(t, admintest.Options{})
	e := ctl.Env{JSON: true, ReadPassword: func() (string, error) { return "s3cret", nil }}
	for _, want := range []string{"created", "unchanged"} {
		if got := n.output(e, "users", "set", "a", "--ask-password"); got != `{"username":"a","result":"`+want+"\"}\n" {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestUsersRefusesMistakes(t *testing.T) {
	n := start(t, admintest.Options{})
	for _, c := range [][3]string{
		{"set", "", "either"},
		{"set a s3cret", "", "--ask-password"},
		{"set -", "a", "--file -"},
		{"set a b --ask-password", "", "exactly one"},
		{"set -f -", "\n", "no names"},
		{"set -f -", "a\nb\ts3cret\n", "line 2"},
		{"set -f -", "a:$7$101$s3cret\n", "users import"},
		{"set -f -", "username,password\na,s3cret\n", "users import"},
		{"add -f -", "a,s3cret\n", "users import"},
		{"add a s3cret", "", "users add takes one name"},
		{"end-old", "", "--all"},
		{"end-old a --all", "", "either"},
		{"end-old a", "", "--yes"},
		{"delete a", "", "--yes"},
		{"delete -f -", "a\nb\n", "--yes"},
	} {
		err := n.execute(t.Context(), ctl.Env{Stdin: strings.NewReader(c[1])}, strings.Fields("users "+c[0])...)
		if !errors.As(err, new(ctl.UsageError)) || !strings.Contains(err.Error(), c[2]) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: %v", c, err)
		}
	}
	n.expectUsers(0)
}

func TestUsersAfterAFailedBatch(t *testing.T) {
	interrupted, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	n := start(t, admintest.Options{Admin: func(o *admin.Options) {
		o.ShadowOf = func(name string) string {
			interrupt() // while the first request is in flight
			return map[string]string{"taken": "the password file"}[name]
		}
	}})
	var names strings.Builder
	for i := range 2000 {
		fmt.Fprintln(&names, i)
	}
	for _, ctx := range []context.Context{interrupted, t.Context()} {
		var out, remarks strings.Builder
		e := ctl.Env{Stdin: strings.NewReader(names.String() + "next\ntaken\n"), Stdout: &out, Stderr: &remarks}
		err := n.execute(ctx, e, "users", "set", "-f", "-")
		if lines := strings.Count(out.String(), "\n"); err == nil || lines != 2000 || !strings.Contains(remarks.String(), `from "next"`) {
			t.Errorf("%d passwords, %v: %s", lines, err, &remarks)
		}
		n.expectUsers(2000)
	}
	e := ctl.Env{Stdin: strings.NewReader("taken\n" + names.String()), Stdout: io.Discard}
	if err := n.execute(t.Context(), e, "users", "delete", "-y", "-f", "-"); !strings.Contains(fmt.Sprint(err), "still admits taken") {
		t.Error(err)
	}
	n.expectUsers(0)
	if err := n.execute(t.Context(), e, "users", "delete", "-y", "1", "2"); !errors.Is(err, ctl.ExitStatus(1)) {
		t.Errorf("deleting unknown users: %v", err)
	}
}

func TestAddPrintsOnlyNewUsers(t *testing.T) {
	n := start(t, admintest.Options{})
	n.output(ctl.Env{Stdin: strings.NewReader("a\nb\n")}, "users", "add", "-f", "-")
	before := n.Admin().UserRevision("a")
	var out, remarks strings.Builder
	e := ctl.Env{Stdin: strings.NewReader("a\nnew\nb\n"), Stdout: &out, Stderr: &remarks}
	testutil.Must(t, n.execute(t.Context(), e, "users", "add", "-f", "-"))
	if !strings.HasPrefix(out.String(), "new\t") || strings.Count(out.String(), "\n") != 1 ||
		!strings.Contains(remarks.String(), "1 created, 2 already existed") || n.Admin().UserRevision("a") != before {
		t.Errorf("%s%s", &out, &remarks)
	}
	if got := n.output(ctl.Env{JSON: true}, "users", "add", "a"); got != `{"username":"a","result":"exists"}`+"\n" {
		t.Error(got)
	}
}

func TestSetAsksOnlyOnTerminal(t *testing.T) {
	n, file := start(t, admintest.Options{}), filepath.Join(t.TempDir(), "names")
	var fleet strings.Builder
	for i := range 1000 { // more than fit into one URL
		fmt.Fprintf(&fleet, "meter+%d\n", i)
	}
	n.output(ctl.Env{Stdin: strings.NewReader(fleet.String())}, "users", "add", "-f", "-")
	for i, c := range []struct {
		names, args, typed string
		asks, replaces     bool
	}{
		{fleet.String(), "-f " + file, "n", true, false},
		{fleet.String(), "-f " + file, "y", true, true},
		{fleet.String(), "-f " + file + " --keep-old 1h", "\n", true, false},
		{fleet.String(), "-f " + file + " --yes", "n", false, true},
		{fleet.String(), "-f " + file, "", false, true},
		{fleet.String(), "-f " + file + " >out", "n", true, false},
		{fleet.String(), "-f -", "", false, true},
		{"meter+0\nnew\n", "-f " + file, "n", false, true},
	} {
		testutil.Must(t, os.WriteFile(file, []byte(c.names), 0o600))
		var remarks strings.Builder
		args, redirected := strings.CutSuffix(c.args, " >out")
		e := ctl.Env{Stdin: strings.NewReader(c.names), Stdout: io.Discard, Stderr: &remarks, Terminal: !redirected}
		if c.typed != "" {
			e.Stdin, e.Interactive = strings.NewReader(c.typed), true
		}
		before := n.Admin().UserRevision("meter+0")
		err := n.execute(t.Context(), e, append([]string{"users", "set"}, strings.Fields(args)...)...)
		replaced := n.Admin().UserRevision("meter+0") != before
		if strings.Contains(remarks.String(), "1,000 existing users") != c.asks || replaced != c.replaces || (err == nil) != c.replaces {
			t.Errorf("row %d: replaced=%t, %v: %s", i, replaced, err, &remarks)
		}
	}
}
