package health

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// newLoggingTracker returns a tracker, and a function that checks the lines logged since its last
// call.
func newLoggingTracker(t *testing.T) (tr *Tracker, expectLog func(parts ...string)) {
	var out strings.Builder
	return NewTracker(slog.New(slog.NewTextHandler(&out, nil))), func(parts ...string) {
		t.Helper()
		if !slices.EqualFunc(slices.Collect(strings.Lines(out.String())), parts, strings.Contains) {
			t.Errorf("logged %q, want lines with %q", out.String(), parts)
		}
		out.Reset()
	}
}

func expectTexts(t *testing.T, got []Problem, want ...string) {
	t.Helper()
	if !slices.EqualFunc(got, want, func(p Problem, text string) bool { return p.Text == text }) {
		t.Errorf("got %+v, want the texts %q", got, want)
	}
}

func always(problems ...Problem) func() []Problem { return func() []Problem { return problems } }

func TestBeginningAndEndAreLoggedOnce(t *testing.T) {
	tr, expectLog := newLoggingTracker(t)
	observe := func(err error) {
		tr.Observe(err, "port", AddressUnavailable.New("closed").WithHint("wait"), "key", "port")
	}

	observe(errors.New("first"))
	observe(errors.New("second"))
	expectLog(`WARN msg="waiting for an address to listen on" key=port err=first hint=wait` + "\n")
	expectTexts(t, tr.Public(), "closed: second")

	observe(nil)
	observe(nil)
	expectLog(`INFO msg="the address has become available" key=port` + "\n")
	expectTexts(t, tr.Public())

	tr.Raise("disk", UsersNotSaved.New("a"))
	tr.Raise("rocketmq", UsersNotSaved.New("b"))
	tr.Raise("", RestartRequired.New("c"))
	tr.Clear(UsersNotSaved, "disk")
	expectLog(usersWarning)
}

func TestExpireAndForget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, expectLog := newLoggingTracker(t)
		tr.Raise("", RestartRequired.New("lasting"))
		for _, addr := range []string{"a", "b", "c"} {
			tr.Raise(addr, RocketMQDiskFull.New(addr), "address", addr)
		}
		tr.Forget(RocketMQDiskFull, "a", "b")
		time.Sleep(RocketMQDiskFull.TTL)
		tr.Expire()
		expectLog("address=a", "address=b", "address=c")

		tr.Raise("b", RocketMQDiskFull.New("b"))
		time.Sleep(time.Second)
		tr.Expire()
		expectLog(`again" address=a`)
		expectTexts(t, tr.Report(nil, nil), "b", "lasting")
	})
}

func TestLimit(t *testing.T) {
	tr := NewTracker(nil)
	for i := range 100 {
		tr.Raise(strconv.Itoa(i), RocketMQTopicNotNormal.New("same"))
	}
	if !tr.IsRaised(RocketMQTopicNotNormal, "19") || tr.IsRaised(RocketMQTopicNotNormal, "20") {
		t.Error("the limit is not 20")
	}

	tr.Raise("0", RocketMQTopicNotNormal.New("updated"))
	tr.Raise("", RocketMQDiskFull.New("other kind"))
	expectTexts(t, tr.List(RocketMQ), "other kind", "same", "updated")
}

func TestProblemsEndWithTheirScope(t *testing.T) {
	tr, expectLog := newLoggingTracker(t)
	tr.Raise("", RestartRequired.New("node"))
	for range 2 {
		store := tr.Scope()
		report := func() {
			store.Raise("", RocketMQHasNoBroker.New("raised"))
			store.AddSource(Damage, always(DataDamaged.New("computed")))
		}
		report()
		expectTexts(t, tr.Report(nil, nil), "raised", "node", "computed")

		store.Close()
		report()
		expectTexts(t, tr.Report(nil, nil), "node")
		expectLog("WARN")
	}
}

// A health check reveals no private problem, and does not wait for the source of one.
func TestPublic(t *testing.T) {
	tr := NewTracker(nil)
	tr.AddSource(Bridges, func() []Problem {
		t.Error("a private source was called")
		return nil
	})
	for name, kind := range catalog {
		if kind.group != RocketMQ {
			tr.Raise("", kind.New(name))
		}
	}
	tr.AddSource(RocketMQ, func() []Problem {
		tr.IsRaised(RocketMQBrokerUnreachable, "") // a source may use the tracker
		return []Problem{RocketMQBrokerUnavailable.New("outage")}
	})
	expectTexts(t, tr.Public(), "outage", "MemoryShort", "AddressUnavailable", "OpenFileLimitLow", "SlowDisk", "SystemLogLagging")
}

func TestReport(t *testing.T) {
	tr := NewTracker(nil)
	if tr.Report(nil, nil) == nil {
		t.Error("an empty report is nil")
	}

	tr.AddSource(Clients, always(Flapping.New("flapping")))
	tr.AddSource(Bridges, always(BridgeStalled.New("z"), BridgeDown.New("y")))
	tr.Raise("b", FileNotReloaded.New("b"))
	tr.Raise("a", FileNotReloaded.New("a"))
	measured := []Problem{StoreFull.New("alert"), RocketMQBrokerFailed.New("failed"), MessagesDropped.New("dropped")}
	expectTexts(t, tr.Report(nil, measured), "alert", "a", "b", "z", "y", "flapping", "dropped")

	tr.Raise("", RocketMQBrokerUnreachable.New("unreachable"))
	full := fmt.Errorf("wrapped: %w", &Error{Problem: StoreFull.New("full")})
	expectTexts(t, tr.Report(full, measured), "full", "failed", "unreachable", "a", "b", "z", "y", "flapping", "dropped")

	for err, want := range map[error]Problem{
		errors.New("paused"): {Name: "NotReady", Text: "paused", Link: "/settings"},
		&Error{Problem: NotAcceptingClients.New("stopping")}: {Name: "NotAcceptingClients", Text: "stopping", Link: "/clients"},
	} {
		want.Critical, want.Hint = true, NotReady.Hint
		if got := tr.Report(err, nil)[0]; got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

// Every kind has a link, and its log messages fit in 80 characters.
func TestCatalog(t *testing.T) {
	for _, k := range catalog {
		if k.Link == "" || len(k.Warning) > 80 || len(k.Resolved) > 80 || (k.Warning == "" && k.Resolved != "") {
			t.Errorf("%+v", k)
		}
	}
}
