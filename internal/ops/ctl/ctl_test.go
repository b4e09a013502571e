package ctl_test

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"unicode"

	"github.com/alecthomas/kong"
	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/delayed"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type node struct {
	*admintest.Node
	t   *testing.T
	api *apiclient.Client
}

func start(t *testing.T, o admintest.Options) *node {
	t.Helper()
	n := &node{Node: admintest.Start(t, o), t: t}
	routes := api.New(n.Admin(), slog.New(slog.DiscardHandler))
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		routes.ServeHTTP(w, r.WithContext(operator.WithCaller(r.Context(), operator.Caller{Role: operator.Operator})))
	}))
	testutil.Must(t, server.Listener.Close())
	server.Listener = memnet.Listen(t, "127.0.0.1:0")
	server.Start()
	t.Cleanup(server.Close)

	var err error
	n.api, err = apiclient.Remote(server.URL, "", "")
	testutil.Must(t, err)
	n.api.SetDialer(memnet.Dialer(t))
	t.Cleanup(n.api.Close)
	return n
}

func (n *node) execute(ctx context.Context, e ctl.Env, args ...string) error {
	var model struct {
		Status   ctl.Status   `cmd:""`
		Clients  ctl.Clients  `cmd:""`
		Sessions ctl.Sessions `cmd:""`
		Retained ctl.Retained `cmd:""`
		Topics   ctl.Topics   `cmd:""`
		Messages ctl.Messages `cmd:""`
		Users    ctl.Users    `cmd:""`
		Bans     ctl.Bans     `cmd:""`
		Events   ctl.Events   `cmd:""`
		Delayed  ctl.Delayed  `cmd:""`
		Bridges  ctl.Bridges  `cmd:""`
		Top      ctl.Top      `cmd:""`
		Trace    ctl.Trace    `cmd:""`
		LogLevel ctl.LogLevel `cmd:""`
	}
	parsed, err := kong.Must(&model).Parse(args)
	if err != nil {
		return err
	}
	e.API, e.Stderr = n.api, cmp.Or(e.Stderr, io.Discard)
	return ctl.Run(ctx, parsed.Selected().Target.Addr().Interface().(ctl.Command), &e)
}

// output runs a command that must succeed.
func (n *node) output(e ctl.Env, args ...string) string {
	n.t.Helper()
	var out strings.Builder
	e.Stdout = &out
	if err := n.execute(n.t.Context(), e, args...); err != nil {
		n.t.Fatalf("%q: %v", args, err)
	}
	return out.String()
}

func TestListsHaveAllPages(t *testing.T) {
	const count = 510
	n := start(t, admintest.Options{})
	c := n.Connect("dev")
	for i := range count {
		c.PublishRetained(fmt.Sprintf("a/%d", i), "x", 1)
		n.History().RecordAction(admin.Event{What: "test", About: fmt.Sprint(i)})
	}
	for _, line := range []string{"retained", "topics list a/", "topics tree a", "messages list a/+", "events"} {
		args := strings.Fields(line)
		testutil.Eventually(t, line+" prints a header and every entry", func() bool {
			return strings.Count(n.output(ctl.Env{}, args...), "\n") == count+1
		})
		for limit, want := range map[string]int{"0": count, "505": 505} {
			var entries []json.RawMessage
			testutil.Must(t, json.Unmarshal([]byte(n.output(ctl.Env{JSON: true}, append(args, "-n", limit)...)), &entries))
			distinct := map[string]bool{}
			for _, entry := range entries {
				distinct[string(entry)] = true
			}
			if len(entries) != want || len(distinct) != want {
				t.Errorf("%s -n %s: %d entries, %d distinct, want %d", line, limit, len(entries), len(distinct), want)
			}
		}
	}
}

func TestNamesAndPayloadsStayText(t *testing.T) {
	const name, payload = "x\u202e温度 y", "\x1b[2J\ta\nb\u009b\x7f"
	n := start(t, admintest.Options{})
	c := n.Connect(name)
	c.Subscribe("other/"+name, 1)
	c.PublishRetained("a/"+name, payload, 1)
	c.PublishRetained("a/z ", strings.Repeat("p", 5000), 1)
	n.History().RecordAction(admin.Event{What: "test", About: payload, User: payload})
	testutil.Eventually(t, "the tree has the topic", func() bool { return n.Admin().Topic("a/"+name) != nil })
	for _, args := range [][]string{
		{"clients"},
		{"clients", "show", name},
		{"retained"},
		{"retained", "get", "a/" + name},
		{"topics"},
		{"topics", "show", "a/" + name},
		{"messages", "list", "a/#"},
		{"events"},
		{"bans", "add", "user", name, "--reason", "\u202e", "-y"},
		{"bans"},
	} {
		for _, asJSON := range []bool{false, true} {
			out := n.output(ctl.Env{JSON: asJSON, Terminal: true}, args...)
			if !strings.Contains(out, `\`) || (asJSON && !json.Valid([]byte(out))) ||
				strings.ContainsFunc(out, func(r rune) bool { return r != '\n' && !unicode.IsGraphic(r) }) {
				t.Errorf("%q printed %q", args, out)
			}
		}
	}
	var offsets []int
	table := n.output(ctl.Env{}, "retained")
	for line := range strings.Lines(table) {
		before, _, _ := strings.Cut(strings.Replace(line, "TIME", "  2", 1), "  2")
		offsets = append(offsets, termtext.Width(before))
	}
	if want := []int{offsets[1] + 2, offsets[1], offsets[1]}; !slices.Equal(offsets, want) || !strings.Contains(table, `"a/z "`) {
		t.Errorf("the columns are not aligned, or a trailing space is invisible:\n%s", table)
	}
	if got := n.output(ctl.Env{}, "retained", "get", "a/"+name); got != payload {
		t.Errorf("a pipe received %q", got)
	}
}

// The names come from the connection, whatever the properties of a message say.
func TestListsNameThePublisher(t *testing.T) {
	n := start(t, admintest.Options{})
	c := n.Connect("pump-7", func(p *mqtt.Connect) { p.HasUsername, p.Username = true, []byte("ann") })
	m := c.Message("state", "on", 1)
	m.Retain = true
	m.Forward = (&mqtt.Properties{User: []mqtt.UserProperty{{Key: []byte("clientId"), Value: []byte("boss")}}}).Append(nil)
	c.PublishPacket(m)
	for _, list := range []string{"retained", "messages"} {
		testutil.Eventually(t, list+" list names the publisher", func() bool {
			return strings.HasSuffix(strings.Join(strings.Fields(n.output(ctl.Env{}, list, "list", "#")), " "), " pump-7 ann on")
		})
	}
}

func TestPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, admintest.Options{Session: func(o *session.Options) {
			o.DelayedPublish, o.DelayedLimits = true, delayed.Limits{Messages: 10, Bytes: 1000}
		}})
		connect := func(id, user string, willDelay uint32) *mqtttest.Client {
			c := n.Connect(id, func(p *mqtt.Connect) {
				p.HasUsername, p.Username, p.HasWill = true, []byte(user), true
				p.Will = mqtt.Will{Topic: []byte("will/" + id), Payload: []byte("gone"), QoS: 1, Retain: true, Delay: willDelay}
			})
			c.PublishRetained("state/"+id, "on", 1)
			c.Publish("$delayed/3600/later/"+id, "on", 1)
			return c
		}
		connect("online", "intruder", 0).PublishRetained("shared", "open", 1)
		testutil.Must(t, connect("offline", "intruder", 3000).Close())
		connect("honest", "ann", 0).PublishRetained("shared", "closed", 1)
		connect("stolen", "ann", 0).PublishRetained("$hidden/set", "open", 0)
		// This is how f08bad05 stored a message.
		_, fault := n.Sessions().Publish(&store.Message{
			Topic: "old", Payload: []byte("x"), QoS: 1, Retain: true, Origin: store.OriginOf("stolen"),
		})
		n.AwaitEnd("offline")
		if fault != nil {
			t.Fatal(fault)
		}
		for target, want := range map[[2]string]string{
			{"user", "intruder"}: "cleared 2 retained messages and canceled 2 delayed messages\n",
			{"client", "stolen"}: "cleared 3 retained messages and canceled 1 delayed message\n",
		} {
			if got := n.output(ctl.Env{}, "bans", "add", target[0], target[1], "--purge", "-y"); !strings.HasSuffix(got, want) {
				t.Errorf("the purge of %s printed %q", target, got)
			}
			n.output(ctl.Env{}, "bans", "lift", target[0], target[1], "-y")
		}
		// A clean start would publish a will that is still pending.
		for id, user := range map[string]string{"online": "intruder", "offline": "intruder", "stolen": "ann"} {
			n.Connect(id, func(p *mqtt.Connect) { p.HasUsername, p.Username, p.CleanStart = true, []byte(user), true })
		}
		var left []string
		recs, _, err := n.Store().FindRetained(store.AllRetained, "", nil, 1<<20)
		for _, rec := range recs {
			left = append(left, rec.Topic)
		}
		err = errors.Join(err, n.Store().EachDelayed(store.DelayedQuery{}, func(d *store.Delayed) bool {
			left = append(left, d.Message.Topic)
			return true
		}))
		if fmt.Sprint(left) != "[shared state/honest later/honest]" || err != nil {
			t.Errorf("%q remain, %v", left, err)
		}
		err = n.execute(t.Context(), ctl.Env{}, "bans", "add", "address", "10.0.0.1", "--purge", "-y")
		if !errors.As(err, new(ctl.UsageError)) {
			t.Errorf("the purge of an address returned %v", err)
		}
	})
}

func TestDestructiveCommandsAsk(t *testing.T) {
	n := start(t, admintest.Options{})
	c := n.Connect("dev")
	c.PublishRetained("a/b", "x", 1)
	answering := func(text string) ctl.Env { return ctl.Env{Interactive: true, Stdin: strings.NewReader(text)} }
	for _, line := range []string{
		"clients disconnect dev", "sessions delete dev", "retained clear #", "bans add client dev",
		"bans delete client dev", "delayed cancel 1",
	} {
		if err := n.execute(t.Context(), ctl.Env{}, strings.Fields(line)...); !errors.As(err, new(ctl.UsageError)) {
			t.Errorf("%s without a terminal: %v", line, err)
		}
		for _, answer := range []string{"n\n", "\n", ""} {
			if err := n.execute(t.Context(), answering(answer), strings.Fields(line)...); err == nil ||
				err.Error() != "nothing was changed" {
				t.Errorf("%s with the answer %q: %v", line, answer, err)
			}
		}
	}
	c.Ping()
	if got := n.output(answering("Y\n"), "retained", "clear", "#"); got != "cleared 1 retained message\n" {
		t.Errorf("got %q", got)
	}
}

func TestStatusExitsByHealth(t *testing.T) {
	for want, change := range map[ctl.ExitStatus]func(*admin.Options){
		3: func(o *admin.Options) {
			o.Problems.Raise("", admin.Problem{Name: "Test", Text: "the cause", Hint: "fix it"})
		},
		1: func(o *admin.Options) { o.Ready = func() error { return errors.New("the cause") } },
	} {
		var out strings.Builder
		err := start(t, admintest.Options{Admin: change}).execute(t.Context(), ctl.Env{Stdout: &out}, "status")
		if !errors.Is(err, want) || !strings.Contains(out.String(), "the cause") || !strings.Contains(out.String(), "Remedy") {
			t.Errorf("got %v, want %v:\n%s", err, want, out.String())
		}
	}
}

// --follow prints each event once and in order, even if more than a page arrives between two polls.
func TestFollowEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, admintest.Options{})
		record := func(i int) { n.History().RecordAction(admin.Event{What: "test", About: fmt.Sprint(i)}) }
		record(0)
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		r, w := io.Pipe()
		go func() { _ = w.CloseWithError(n.execute(ctx, ctl.Env{JSON: true, Stdout: w}, "events", "--follow")) }()
		const count = 600
		lines, seen := bufio.NewScanner(r), 0
		for ; lines.Scan(); seen++ {
			var e admin.Event
			if err := json.Unmarshal(lines.Bytes(), &e); err != nil || e.About != fmt.Sprint(seen) {
				t.Errorf("line %d: %s", seen, lines.Bytes())
			}
			for i := 1; seen == 0 && i < count; i++ {
				record(i)
			}
			if seen == count-1 {
				cancel()
			}
		}
		if lines.Err() != nil || seen != count {
			t.Errorf("%d of %d events, then %v", seen, count, lines.Err())
		}
	})
}
