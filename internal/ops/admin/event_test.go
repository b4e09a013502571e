package admin

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func refusedPublishReport(topic, hint string) *session.Report {
	return &session.Report{
		What: session.ReportPublishRefused, Client: "pump", Peer: session.Peer{Addr: netip.MustParseAddrPort("10.0.0.7:4000")},
		Error: &mqtt.Error{Code: mqtt.NotAuthorized, Reason: "denied", LogFields: []any{"topic", topic, "limit", 10, "hint", hint}},
	}
}

// A topic that looks like a field stays one value, and our own hint is not cut.
func TestEventHasDataAndReleasedTexts(t *testing.T) {
	h, hint := NewHistory(), strings.Repeat("advice ", 60)
	for range massRefusals {
		h.OnReport(refusedPublishReport("a rule=b", hint))
	}

	e := h.events.list(EventQuery{Address: "10.0.0.7:"}).Events[0]
	if want := []EventField{{"topic", "a rule=b"}, {"limit", "10"}}; !slices.Equal(e.Fields, want) || e.ReasonCode != mqtt.NotAuthorized {
		t.Errorf("the data is %+v", e)
	}
	if e.About != "topic=a rule=b limit=10" || e.Code != "0x87 Not authorized" || e.Address != "10.0.0.7:4000" || e.Hint != hint {
		t.Errorf("the texts are %+v", e)
	}
	if p := h.refused.problems(e.Time); len(p) != 1 || p[0].Hint != hint {
		t.Errorf("the problems are %+v", p)
	}
}

func TestRepeatedRefusalAllocatesNothing(t *testing.T) {
	h, r := NewHistory(), refusedPublishReport("a", "advice")
	h.OnReport(r)
	if n := testing.AllocsPerRun(100, func() { h.OnReport(r) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestCodesOfVersion06(t *testing.T) {
	for text, want := range map[string]mqtt.ReasonCode{
		"": 0, "nonsense": 0, "0x00 Success": 0, "0x8A Banned": mqtt.Banned, "0x86 Bad User Name or Password": mqtt.BadUserNameOrPassword,
	} {
		var batch eventBatch
		var evidence evidenceEvent
		testutil.Must(t, json.Unmarshal(fmt.Appendf(nil, `{"events":[{"code":%q}]}`, text), &batch))
		testutil.Must(t, json.Unmarshal(fmt.Appendf(nil, `{"code":%q}`, text), &evidence))

		e := takeEvents([]answer[eventBatch]{{value: batch}}, 1, false)[0]
		if e.ReasonCode != want || e.Code != text || evidence.event().ReasonCode != want {
			t.Errorf("%q became %v and %v", text, e.ReasonCode, evidence.event().ReasonCode)
		}
	}
}

func auditor() *Admin {
	return &Admin{opts: Options{History: NewHistory(), Log: slog.New(slog.DiscardHandler)}}
}

func numbered(prefix string, count int) (names []string) {
	for i := range count {
		names = append(names, fmt.Sprint(prefix, i))
	}
	return names
}

func TestActionsAreFoundByEachOfTheirNames(t *testing.T) {
	a := auditor()
	a.audit(t.Context(), "set user", aboutUsers(numbered("u", 10_000)...), nil)
	a.audit(t.Context(), "disconnect", aboutClient("u1"), nil)
	a.audit(t.Context(), "publish", about("u1"), nil)

	for q, want := range map[EventQuery][]string{
		{User: "u1"}:                      {"set user u1"},
		{User: "u9999"}:                   {"set user u9999"},
		{User: "u10000"}:                  nil,
		{Client: "u1"}:                    nil, // as in every release
		{Client: "u1", OnlyActions: true}: {"disconnect u1"},
		{Client: "u1", User: "u500", OnlyActions: true}: {"disconnect u1", "set user u500"},
		{OnlyActions: true}:                             nil,
	} {
		q.Limit = MaxPageSize
		var got []string
		for _, e := range a.opts.History.events.list(q).Events {
			got = append(got, e.What+" "+e.Target.Names[0])
			if len(e.Target.Names) > maxTargetNames {
				t.Errorf("the target lists %d names", len(e.Target.Names))
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%+v finds %q, want %q", q, got, want)
		}
	}
}

func TestTargetsAreBounded(t *testing.T) {
	const actions = 5
	a := auditor()
	a.opts.History.LimitEvents(actions)
	for _, prefix := range []string{"a", "b", "c"} {
		a.audit(t.Context(), "set user", aboutUsers(numbered(prefix, 4*hashesPerAction)...), nil)
	}

	ev, hashes := a.opts.History.events, 0
	for i := range ev.actions.length {
		hashes += len(ev.actions.at(i).Target.hashes)
	}
	if hashes != actions*hashesPerAction {
		t.Errorf("%d hashes are kept", hashes)
	}
	for name, want := range map[string]int{"a0": 1, "a799": 0, "c799": 1} {
		if got := ev.list(EventQuery{User: name}).Events; len(got) != want {
			t.Errorf("%s finds %+v", name, got)
		}
	}
}

// An invalid name is often a whole line of a file, with a password.
func TestTargetHidesInvalidNames(t *testing.T) {
	got := aboutUsers("pump", "valve\tsecret").target
	if !slices.Equal(got.Names, []string{"pump"}) || got.Count != 2 {
		t.Errorf("got %+v", got)
	}
}
