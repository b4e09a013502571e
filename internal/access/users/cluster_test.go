package users

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var (
	errBroker = errors.New("the broker is down")
	errDisk   = errors.New("the disk is full")
)

// noteLog stands for the notes in RocketMQ.
type noteLog struct {
	mu    sync.Mutex
	notes [][]byte
}

func (l *noteLog) all() [][]byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.notes)
}

// faults is what is wrong between a node and RocketMQ.
type faults struct {
	isBlind           bool // the broker with the latest notes cannot be read
	lacksList         bool
	hasOldNodes       bool
	readErr, writeErr error
}

// member is a node that reads a noteLog only when its list asks for that.
type member struct {
	*node
	faults
	log *noteLog
	// These run once, before and after the next notes are stored.
	beforeWrite, afterWrite func()
}

func (l *noteLog) join(t *testing.T) *member {
	m := &member{node: newNode(t), log: l}
	m.Join(m)
	return m
}

func (m *member) HasList() bool         { return !m.lacksList }
func (m *member) AllSupportUsers() bool { return !m.hasOldNodes }

func (m *member) CatchUp(ctx context.Context, _ bool) (bool, error) {
	if err := errors.Join(m.readErr, ctx.Err()); err != nil || m.isBlind {
		return false, err
	}
	for _, note := range m.log.all() {
		m.Merge("a", note, 1)
	}
	return true, nil
}

func (m *member) Write(ctx context.Context, notes iter.Seq[[]byte]) error {
	if err := errors.Join(m.writeErr, ctx.Err()); err != nil {
		return err
	}
	m.runOnce(&m.beforeWrite)
	m.log.mu.Lock()
	m.log.notes = slices.AppendSeq(m.log.notes, notes)
	m.log.mu.Unlock()
	m.runOnce(&m.afterWrite)
	return nil
}

func (m *member) runOnce(hook *func()) {
	m.log.mu.Lock()
	run := *hook
	*hook = nil
	m.log.mu.Unlock()
	if run != nil {
		run()
	}
}

func (m *member) refresh() {
	m.t.Helper()
	testutil.Must(m.t, m.RefreshAll(m.t.Context()))
}

func TestChangesAreSharedAndSaved(t *testing.T) {
	var log noteLog
	a, b := log.join(t), log.join(t)
	a.now = a.now.AddDate(1, 0, 0) // a change follows the acknowledged ones despite the clocks
	first := a.set(Change{Name: "pump"}).Password
	a.set(Change{Name: "stolen"})

	second := b.set(Change{Name: "pump"})
	if second.Outcome != Replaced || !b.revoke("stolen") {
		t.Errorf("a node has missed the users of another: %s", second.Outcome)
	}
	third := b.set(Change{Name: "valve"}).Password

	a.refresh()
	b.restart()
	for _, n := range []*member{a, b} {
		hasNew := n.login("pump", second.Password) != nil && n.login("valve", third) != nil
		if !hasNew || n.login("pump", first) != nil || !n.IsDeleted("stolen") {
			t.Errorf("the list is %q", slices.Collect(n.All()))
		}
	}
}

// A failed call must not replace a password with one that nobody has seen.
func TestFailedChangeHasNoEffect(t *testing.T) {
	var log noteLog
	m := log.join(t)
	m.set(Change{Name: "pump"})
	m.set(Change{Name: "pump", KeepOld: time.Hour})
	before := m.Hashes("pump")
	ctx, changes, records := t.Context(), []Change{{Name: "pump"}}, []Record{{Name: "pump", Revoked: 1, Version: 1}}

	for _, tt := range []struct {
		faults
		write, check, refresh error
	}{
		{faults{hasOldNodes: true}, ErrOldNodes, ErrOldNodes, nil},
		{faults{readErr: errBroker}, ErrUnavailable, ErrUnavailable, ErrUnavailable},
		{faults{writeErr: errBroker}, ErrUnavailable, nil, nil},
	} {
		m.faults = tt.faults
		_, set := m.Set(ctx, changes)
		_, _, endOld := m.EndOld(ctx, []string{"pump"})
		_, merge := m.MergeRecords(ctx, records)
		_, export := m.Records(ctx)
		for call, err := range map[string]struct{ got, want error }{
			"Set":          {set, tt.write},
			"EndOld":       {endOld, tt.write},
			"MergeRecords": {merge, tt.write},
			"Check":        {m.Check(ctx, slices.Values(changes)), tt.check},
			"CheckRecords": {m.CheckRecords(ctx, slices.Values(records)), tt.check},
			"Records":      {export, tt.refresh},
			"RefreshAll":   {m.RefreshAll(ctx), tt.refresh},
		} {
			if !errors.Is(err.got, err.want) {
				t.Errorf("%+v: %s returned %v, want %v", tt.faults, call, err.got, err.want)
			}
		}
		if !slices.Equal(m.Hashes("pump"), before) {
			t.Fatalf("%+v: the passwords have changed", tt.faults)
		}
	}

	m.faults = faults{writeErr: errBroker}
	if got := m.set(Change{Name: "pump", UnlessExists: true}); got.Outcome != Exists {
		t.Errorf("a call that has nothing to write got %+v", got)
	}
	m.faults = faults{isBlind: true}
	if err := m.RefreshAll(ctx); !errors.Is(err, ErrNotCurrent) {
		t.Errorf("RefreshAll returned %v although a broker could not be read", err)
	}
}

func TestDeletionDuringFaults(t *testing.T) {
	for name, tt := range map[string]struct {
		faults
		isDiskFull          bool
		want                error
		here, saved, shared bool // where the user is deleted afterward
	}{
		"no fault":      {here: true, saved: true, shared: true},
		"blind":         {faults: faults{isBlind: true}, here: true, saved: true, shared: true},
		"cannot read":   {faults: faults{readErr: errBroker}, want: ErrNotShared, here: true, saved: true},
		"cannot write":  {faults: faults{writeErr: errBroker}, want: ErrNotShared, here: true, saved: true},
		"full disk":     {isDiskFull: true, here: true, shared: true},
		"nowhere to go": {faults: faults{writeErr: errBroker}, isDiskFull: true, want: errDisk, here: true},
		"old nodes":     {faults: faults{hasOldNodes: true}, want: ErrOldNodes},
		"partial list":  {faults: faults{isBlind: true, lacksList: true}, want: ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			var log noteLog
			m, other := log.join(t), log.join(t)
			m.set(Change{Name: "stolen"})
			m.faults = tt.faults
			if tt.isDiskFull {
				full := func(int64, func() error) error { return errDisk }
				m.SetBudgets(full, full)
			}

			// An operator who hangs up must not leave a deletion half done.
			canceled, cancel := context.WithCancel(t.Context())
			cancel()
			_, err := m.Delete(canceled, []string{"stolen"})
			if !errors.Is(err, tt.want) || m.Ready() == tt.lacksList {
				t.Errorf("got %v, want %v; ready: %t", err, tt.want, m.Ready())
			}

			here := m.IsDeleted("stolen")
			m.restart()
			other.refresh()
			saved, shared := m.IsDeleted("stolen"), other.IsDeleted("stolen")
			if here != tt.here || saved != tt.saved || shared != tt.shared {
				t.Errorf("deleted here: %t, in the journal: %t, on another node: %t", here, saved, shared)
			}
		})
	}
}

func TestRepeatedDeletionReachesOtherNodes(t *testing.T) {
	var log noteLog
	m, other := log.join(t), log.join(t)
	m.set(Change{Name: "stolen"})
	m.writeErr = errBroker
	if _, err := m.Delete(t.Context(), []string{"stolen"}); !errors.Is(err, ErrNotShared) {
		t.Fatal(err)
	}

	m.writeErr = nil
	m.revoke("stolen")
	other.refresh()
	if !other.IsDeleted("stolen") {
		t.Error("the deletion has succeeded without reaching the other node")
	}
}

func TestDeletingAnUnknownName(t *testing.T) {
	var log noteLog
	m, other := log.join(t), log.join(t)
	m.isBlind = true
	if _, err := m.Delete(t.Context(), []string{"unseen"}); !errors.Is(err, ErrUnavailable) {
		t.Errorf("a node that has seen no user returned %v", err)
	}

	m.isBlind = false
	if m.revoke("typo") || m.IsDeleted("typo") {
		t.Error("a current list has deleted a name that it does not have")
	}

	m.set(Change{Name: "pump"})
	other.set(Change{Name: "unseen"})
	m.isBlind = true
	m.revoke("unseen")
	m.revoke("not\ta name") // its tombstone would make the journal unreadable
	m.restart()
	other.refresh()
	if !other.IsDeleted("unseen") || other.IsDeleted("pump") || m.Len() != 2 {
		t.Errorf("the lists are %q and %q", slices.Collect(m.All()), slices.Collect(other.All()))
	}
}

func TestBlindNodeReplacesAnUnseenPassword(t *testing.T) {
	for _, password := range []string{"first", "third"} { // the first seems to change nothing
		var log noteLog
		m, other := log.join(t), log.join(t)
		m.set(Change{Name: "pump", Password: "first"})
		leaked := other.set(Change{Name: "pump"}).Password

		m.isBlind, m.now = true, m.now.Add(time.Minute)
		m.set(Change{Name: "pump", Password: password})
		other.refresh()
		if other.login("pump", leaked) != nil || other.login("pump", password) == nil {
			t.Errorf("the password %q has lost to an earlier one", password)
		}
	}
}

// Only an added user whose password has lost to another one is reported as existing.
func TestResultsAfterAnotherNodeIntervenes(t *testing.T) {
	var log noteLog
	m, other := log.join(t), log.join(t)
	m.set(Change{Name: "skipped"})
	m.revoke("skipped")
	m.afterWrite = func() {
		for _, name := range []string{"lost", "set", "skipped"} {
			other.set(Change{Name: name})
		}
		other.set(Change{Name: "rotated", KeepOld: time.Hour})
		other.revoke("deleted")
	}

	results, err := m.Set(t.Context(), []Change{
		{Name: "lost", UnlessExists: true},
		{Name: "undisputed", UnlessExists: true},
		{Name: "rotated", UnlessExists: true},
		{Name: "deleted", UnlessExists: true},
		{Name: "set"},
		{Name: "skipped", UnlessExists: true, UnlessRevoked: true},
	})
	testutil.Must(t, err)
	for i, want := range []Outcome{Exists, Created, Created, Created, Created, Skipped} {
		if got := results[i]; got.Outcome != want || (got.Password != "") != (want == Created) {
			t.Errorf("change %d: got %+v, want %s", i, got, want)
		}
	}
}
