package admin

import (
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func wantProblem(t *testing.T, all []Problem, name, text string) {
	t.Helper()
	if name == "" && len(all) == 0 {
		return
	}
	if len(all) != 1 || all[0].Name != name || !strings.Contains(all[0].Text, text) || all[0].Hint == "" {
		t.Errorf("got %+v, want %q with %q", all, name, text)
	}
}

// Only a client that reconnects in quick succession is flapping, and only until it stops.
func TestFlappingProblem(t *testing.T) {
	h, start := NewHistory(), time.Now()
	connect := func(id string, times int, every time.Duration) (last time.Time) {
		for i := range times {
			last = start.Add(time.Duration(i) * every)
			h.OnEvent(&session.Event{Kind: session.Connected, Client: id, At: last.UnixMilli()})
		}
		return last
	}
	wantProblem(t, h.flapping.problems(connect("sleeper", 100, 10*time.Second)), "", "")
	wantProblem(t, h.flapping.problems(connect("restarted", flappingConnects-1, time.Second)), "", "")
	last := connect("flapper", 11, 3*time.Second)
	wantProblem(t, h.flapping.problems(last), "Flapping", `client "flapper" keeps reconnecting: 11 connects in 30 s`)
	wantProblem(t, h.flapping.problems(last.Add(flappingHold+time.Second)), "", "")
	for i := range maxStreaks + 10 {
		connect(fmt.Sprint(i), 1, 0)
	}
	if n := len(h.flapping.streaks); n != maxStreaks {
		t.Errorf("%d clients are tracked", n)
	}
	h.flapping.purge(start.Add(time.Hour))
	if len(h.flapping.streaks) != 0 {
		t.Errorf("%d clients are left after a purge", len(h.flapping.streaks))
	}
}

// A client that flaps with a new ID each time is reported, and takes one row in the events. Other
// ways in which many clients of one address come and go are routine.
func TestShortConnectionsProblem(t *testing.T) {
	const connects = 30
	for name, c := range map[string]struct {
		change func(e *session.Event, i int64)
		want   string
	}{
		"flapping":            {func(*session.Event, int64) {}, "ShortConnections"},
		"a script":            {func(e *session.Event, _ int64) { e.Ending.By = session.ByClient }, ""},
		"persistent sessions": {func(e *session.Event, _ int64) { e.Expiry = 3600 }, ""},
		"one client ID":       {func(e *session.Event, _ int64) { e.Client = "fixed" }, ""},
		"different users":     {func(e *session.Event, i int64) { e.Principal = fmt.Sprint(i) }, ""},
		"long connections":    {func(e *session.Event, _ int64) { e.Connected -= 60_000 }, ""},
		"a site fails":        {func(e *session.Event, i int64) { e.Connected, e.At = i, 2000+i }, ""},
		"once a minute":       {func(e *session.Event, i int64) { e.Connected, e.At = i*60_000, i*60_000+100 }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := NewHistory()
			var now time.Time
			for i := range int64(connects) {
				e := &session.Event{Kind: session.Disconnected, Client: fmt.Sprint("app-", i), Connected: i * 3000, At: i*3000 + 500}
				e.Peer.Addr, e.Ending.By = netip.MustParseAddrPort(fmt.Sprint("10.0.0.7:", 4000+i)), session.Network
				c.change(e, i)
				h.OnEvent(e)
				now = time.UnixMilli(e.At)
			}
			wantProblem(t, h.churn.problems(now), c.want, "from 10.0.0.7 keep ending without DISCONNECT: 30 connects in 87 s")
			rows := h.events.list(EventQuery{Limit: MaxPageSize, Fold: true}).Events
			if c.want != "" && (len(rows) != flappingConnects || rows[0].Count != connects-flappingConnects+1 || rows[0].Hint == "") {
				t.Errorf("%d rows, the first %+v", len(rows), rows[0])
			}
			h.churn.purge(now.Add(time.Minute))
			if len(h.churn.series) != 0 {
				t.Errorf("%d series are left after a purge", len(h.churn.series))
			}
		})
	}
}

// Refusals are a problem while devices retry, even with a backoff, and not once they get in or
// stop.
func TestRefusalProblem(t *testing.T) {
	h, now := NewHistory(), time.Now()
	h.events.now = func() time.Time { return now }
	refuse := func(devices int) {
		for i := range devices {
			h.OnReport(&session.Report{What: session.ReportRefused, Client: fmt.Sprint(i), Error: &mqtt.Error{Reason: "wrong password"}})
		}
	}
	refuse(1)
	wantProblem(t, h.refused.problems(now), "", "")
	refuse(40)
	wantProblem(t, h.refused.problems(now), "ConnectsRefused", "41 connect attempts by 40 clients were refused: wrong password")
	now = now.Add(2 * time.Minute)
	h.refused.purge(now)
	wantProblem(t, h.refused.problems(now), "", "")
	refuse(40)
	wantProblem(t, h.refused.problems(now.Add(3*time.Minute)), "ConnectsRefused", "40 clients")
	wantProblem(t, h.refused.problems(now.Add(5*time.Minute)), "", "")
	for i := range 40 {
		h.OnEvent(&session.Event{Kind: session.Connected, Client: fmt.Sprint(i)})
	}
	wantProblem(t, h.refused.problems(now), "", "")
	refuse(maxRefusedClients + 1)
	wantProblem(t, h.refused.problems(now), "ConnectsRefused", "at least 10000 connect attempts")
}

// One device that keeps trying is a problem within a minute, even if it changes its ID.
func TestLastingRefusals(t *testing.T) {
	for _, ids := range [][]string{{"a", "a", "a"}, {"a", "b", "c"}} {
		h, now := NewHistory(), time.Now()
		h.events.now = func() time.Time { return now }
		for _, id := range ids {
			wantProblem(t, h.refused.problems(now), "", "")
			h.OnReport(&session.Report{What: session.ReportRefused, Client: id, Error: &mqtt.Error{Reason: "wrong password"}})
			now = now.Add(19 * time.Second)
		}
		wantProblem(t, h.refused.problems(now), "ConnectsRefused", "wrong password")
		wantProblem(t, h.refused.problems(now.Add(time.Minute)), "", "")
	}
}

// Each refused topic has its own event, but one client cannot fill the ring with them.
func TestRefusalVariants(t *testing.T) {
	h, now := NewHistory(), time.Now()
	h.events.now = func() time.Time { return now }
	for i := range 1000 {
		fault := &mqtt.Error{Reason: "denied", LogFields: []any{"topic", fmt.Sprint("t/", i%500)}}
		h.OnReport(&session.Report{What: session.ReportPublishRefused, Client: "c", Error: fault})
	}
	events, total := h.events.list(EventQuery{Limit: MaxPageSize}).Events, 0
	for _, e := range events {
		total += e.Count
	}
	if len(events) != maxVariants+2 || total != 1000 || events[1].Count != 2 {
		t.Errorf("%d events count %d refusals: %+v", len(events), total, events[:2])
	}
}

// Expired messages are routine, and other drops are a problem for about a minute.
func TestDropProblem(t *testing.T) {
	h, now := NewHistory(), time.Now()
	s := metrics.Sources{Sessions: &session.Stats{}}
	tick := func() []Problem {
		now = now.Add(RecordInterval)
		h.Record(s.Snapshot(), now)
		before := h.sampleBefore(now, time.Minute)
		return dropProblems(&sample{at: now, s: s.Snapshot()}, &before)
	}
	tick()
	s.Sessions.Dropped.DropUnread("", store.Position{}, 100, drop.Expired)
	wantProblem(t, tick(), "", "")
	s.Sessions.Dropped.DropUnread("", store.Position{}, 7, drop.Full)
	for range time.Minute / RecordInterval {
		wantProblem(t, tick(), "MessagesDropped", ": 7 with QoS 0 for clients that read too slowly")
	}
	wantProblem(t, tick(), "", "")
	series := New(Options{History: h, Problems: health.NewTracker(nil)}).localSeries(false).Values
	if len(series["cpu"]) != 8 || slices.Min(series["cpu"]) < 0 || (runtime.GOOS == "linux" && slices.Min(series["memory"]) < 1<<20) {
		t.Errorf("cpu %v, memory %v", series["cpu"], series["memory"])
	}
}

// An alert about an event ends after about an hour, even on an idle node.
func TestEventAlertEnds(t *testing.T) {
	h, began := NewHistory(), time.Now()
	h.Record(metrics.Sources{}.Snapshot(), began)
	s := metrics.Sources{Sessions: &session.Stats{}}
	s.Sessions.Dropped.DropUnread("", store.Position{}, 1, drop.Deleted)
	for age := RecordInterval; age < 2*time.Hour; age += oldEvery {
		h.Record(s.Snapshot(), began.Add(age))
		active := len(metrics.Active(s.Snapshot(), h.hourAgo())) > 0
		if (age-time.Hour).Abs() > oldEvery && active != (age < time.Hour) {
			t.Errorf("after %v, the alert is active: %t", age, active)
		}
	}
}

func TestLimitEventsBoundsRefusals(t *testing.T) {
	h := NewHistory()
	h.LimitEvents(10)
	for i := range 100 {
		h.OnReport(&session.Report{What: session.ReportRefused, Client: fmt.Sprint(i), Error: &mqtt.Error{Reason: "full"}})
	}
	if events, clients := h.events.refusals.length, len(h.refused.byKind[refusedConnect].all); events > 10 || clients != 20 {
		t.Errorf("kept %d events and %d clients", events, clients)
	}
}
