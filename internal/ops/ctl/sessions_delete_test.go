package ctl_test

import (
	"fmt"
	"io"
	"math"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// storeOfflineSessions writes sessions that never expire.
func (n *node) storeOfflineSessions(user, filter string, ids ...string) {
	var writes store.WriteGroup
	for _, id := range ids {
		for _, c := range []store.Change{
			{Kind: store.Connect, Principal: user, Expiry: math.MaxUint32},
			{Kind: store.Subscribe, Subscription: store.Subscription{Filter: filter, QoS: 1}},
			{Kind: store.Detach, Expiry: math.MaxUint32},
		} {
			c.Client = id
			n.Store().Change(&c, writes.Add(), 0)
		}
	}
	testutil.Must(n.t, writes.Wait())
}

func (n *node) expectSessions(want string) {
	n.t.Helper()
	found, _, err := n.Store().Clients(&store.ClientQuery{Limit: admin.MaxPageSize})
	testutil.Must(n.t, err)
	var ids []string
	for _, c := range found {
		ids = append(ids, c.Client)
	}
	if got := strings.Join(ids, " "); got != want {
		n.t.Errorf("the sessions are %q, want %q", got, want)
	}
}

func TestDeleteSessionsByFilter(t *testing.T) {
	const consumers = "$bridge/cloud $bridge/go/app $bridge/webhook/w"
	for line, left := range map[string]string{
		"--offline":                    "old-live",
		"old-1":                        "new-1 old-10 old-live",
		"old-1 --offline":              "new-1 old-live",
		"--search old-":                "new-1",
		"--search *-1* --offline":      "old-live",
		"--search *":                   "",
		"--user ann":                   "new-1 old-live",
		"--user nobody":                "new-1 old-1 old-10 old-live",
		"--subscription b/7 --offline": "old-1 old-10 old-live",
		"--subscription b/7":           "old-1 old-10",
	} {
		testutil.Simulate(t, line, func(t *testing.T) {
			n := start(t, admintest.Options{})
			n.storeOfflineSessions(store.ConsumerPrincipal, "#", strings.Fields(consumers)...)
			n.storeOfflineSessions("ann", "a/#", "old-1", "old-10")
			n.storeOfflineSessions("bob", "b/+", "new-1")
			live := n.Connect("old-live")
			live.Subscribe("b/7", 1)

			n.output(ctl.Env{}, strings.Fields("sessions delete --yes "+line)...)
			n.expectSessions(strings.TrimSpace(consumers + " " + left))
			if strings.Contains(left, "old-live") {
				live.Ping()
			} else {
				live.ReadToEnd()
			}
		})
	}
}

func TestDeleteSessionsRefusesMistakes(t *testing.T) {
	n := start(t, admintest.Options{})
	n.storeOfflineSessions("ann", "a", "old-1", "old-2")
	for line, want := range map[string]string{
		"--yes":                      "specify a client ID, or select sessions",
		"--yes|old-1|--search|old-":  "either a client ID or --search",
		"--yes|--subscription|a/#/b": "invalid subscription",
		"--yes|old-*":                "client not found",
		"--offline":                  `this would delete 2 sessions ("old-1" to "old-2")`,
	} {
		err := n.execute(t.Context(), ctl.Env{Stdout: io.Discard}, strings.Split("sessions|delete|"+line, "|")...)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
	n.expectSessions("old-1 old-2")
}

// lateAnswer is a terminal at which the operator answers once the test has closed answer.
type lateAnswer struct{ asked, answer chan struct{} }

// Read implements io.Reader.
func (l lateAnswer) Read(p []byte) (int, error) {
	close(l.asked)
	<-l.answer
	return copy(p, "y\n"), nil
}

func TestDeleteSessionsKeepsWhatChangesDuringTheQuestion(t *testing.T) {
	n := start(t, admintest.Options{})
	forever := func(p *mqtt.Connect) { p.SessionExpiry = math.MaxUint32 }
	visit := func(id string, change ...func(*mqtt.Connect)) {
		before := n.Sessions().Connected()
		c := n.Connect(id, change...)
		c.Subscribe("a", 1)
		c.Disconnect()
		testutil.Eventually(t, "the end of the connection is stored", func() bool { return n.Sessions().Connected() == before })
	}
	for _, id := range []string{"gone", "returns", "visits"} {
		visit(id)
	}
	visit("visits-forever", forever)

	terminal, ended := lateAnswer{make(chan struct{}), make(chan struct{})}, make(chan error, 1)
	var question, out strings.Builder
	go func() {
		env := ctl.Env{Interactive: true, Stdin: terminal, Stdout: &out, Stderr: &question}
		ended <- n.execute(t.Context(), env, "sessions", "delete", "--offline")
	}()
	testutil.Receive(t, terminal.asked)
	returned := n.Connect("returns")
	visit("visits")
	visit("visits-forever", forever)
	visit("was-not-counted")
	close(terminal.answer)

	testutil.Must(t, testutil.Receive(t, ended))
	if !strings.Contains(question.String(), "delete 4 sessions") || !strings.Contains(out.String(), "deleted 1 session, and skipped 3") {
		t.Errorf("the command asked %q, and printed %q", &question, &out)
	}
	n.expectSessions("returns visits visits-forever was-not-counted")
	returned.Ping()
}

func TestDeleteSessionsOfManyPages(t *testing.T) {
	n := start(t, admintest.Options{})
	var ids []string
	for i := range testutil.Size(t, 2500, 100_000) {
		ids = append(ids, fmt.Sprint("short-", i))
	}
	for i := range 10 { // these end a page by its size
		ids = append(ids, fmt.Sprint(strings.Repeat("long", 10_000), i))
	}
	n.storeOfflineSessions("ann", "a", ids...)

	got := n.output(ctl.Env{JSON: true}, "sessions", "delete", "--offline", "--yes")
	if want := fmt.Sprintf(`{"deleted":%d,"changed":0,"unanswered":0}`+"\n", len(ids)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	n.expectSessions("")
}

// The API does not rely on its caller to pass back only what was selected.
func TestDeleteSessionsChecksEachSession(t *testing.T) {
	n := start(t, admintest.Options{})
	n.storeOfflineSessions(store.ConsumerPrincipal, "#", "$bridge/cloud")
	n.storeOfflineSessions("ann", "a", "pump")
	revision, err := n.Store().Revision("$bridge/cloud")
	testutil.Must(t, err)

	sessions := []admin.SelectedSession{
		{ID: "$bridge/cloud", Revision: fmt.Sprint(revision)},
		{ID: "$bridge/cloud", Connected: true, User: store.ConsumerPrincipal},
		{ID: "pump"},
	}
	for len(sessions) < admin.MaxPageSize { // the largest page is within the limits of a body
		sessions = append(sessions, admin.SelectedSession{ID: "pump", Connected: true, User: "bob"})
	}
	var done admin.SessionDeletion
	err = n.api.Post(t.Context(), "/sessions/delete", map[string]any{"sessions": sessions}, &done)
	if err != nil || done.Changed != len(sessions) {
		t.Errorf("%+v, %v", done, err)
	}
	n.expectSessions("$bridge/cloud pump")
}

func TestClearingDelayedMessagesNeedsAFilter(t *testing.T) {
	n := start(t, admintest.Options{})
	if err := n.execute(t.Context(), ctl.Env{Stdout: io.Discard}, "delayed", "clear", "-y"); !strings.Contains(fmt.Sprint(err), "use '#'") {
		t.Errorf("got %v", err)
	}
}
