package users

import (
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// leaveRoom restarts n with a limit that leaves it a number of bytes.
func (n *node) leaveRoom(bytes int64) {
	n.options.MaxBytes = n.usage.used.bytes + bytes
	n.restart()
}

// An import asks first, so that it does not stop halfway.
func TestCheckPredictsSet(t *testing.T) {
	n := newNode(t)
	n.set(Change{Name: "live"})
	n.set(Change{Name: "deleted"})
	n.revoke("deleted")
	n.leaveRoom(1)

	for c, want := range map[Change]error{
		{Name: "new"}:                          ErrFull,
		{Name: "new", UnlessRevoked: true}:     ErrFull,
		{Name: "deleted"}:                      ErrFull,
		{Name: "deleted", UnlessRevoked: true}: nil,
		{Name: "live", KeepOld: time.Hour}:     nil,
	} {
		checked := n.Check(t.Context(), slices.Values([]Change{c}))
		_, err := n.Set(t.Context(), []Change{c})
		if !errors.Is(checked, want) || !errors.Is(err, want) {
			t.Errorf("%+v: Check returned %v and Set %v, want %v", c, checked, err, want)
		}
	}
}

func TestCheckStopsReadingAtTheLimit(t *testing.T) {
	n := newNode(t)
	n.leaveRoom(1000)
	read := 0
	err := n.Check(t.Context(), func(yield func(Change) bool) {
		for read < 1000 && yield(Change{Name: strconv.Itoa(read)}) {
			read++
		}
	})
	if !errors.Is(err, ErrFull) || read > 10 {
		t.Errorf("got %v after %d changes", err, read)
	}
}

func TestCheckRecordsPredictsMerge(t *testing.T) {
	swollen := Record{Name: "live", Version: 2, Hash: hashOfSize(1000)}
	small, large := Record{Name: "new", Version: 2, Hash: hashOfSize(100)}, Record{Name: "new", Version: 2, Hash: hashOfSize(1000)}
	for what, tt := range map[string]struct {
		records []Record
		want    error
	}{
		"a user that fits":                 {[]Record{small}, nil},
		"a user that does not":             {[]Record{large}, ErrFull},
		"an existing user that grows":      {[]Record{swollen}, nil},
		"a new user after one that grows":  {[]Record{swollen, small}, ErrFull},
		"a version that the list has seen": {[]Record{{Name: "live", Version: 1, Hash: swollen.Hash}, small}, nil},
	} {
		n := newNode(t)
		n.importRecords(Record{Name: "live", Version: 1, Hash: hashOfSize(100)})
		n.leaveRoom(500)

		checked := n.CheckRecords(t.Context(), slices.Values(tt.records))
		var err error
		for _, r := range tt.records {
			_, err = n.MergeRecords(t.Context(), []Record{r})
		}
		if !errors.Is(checked, tt.want) || !errors.Is(err, tt.want) {
			t.Errorf("%s: CheckRecords returned %v and MergeRecords %v, want %v", what, checked, err, tt.want)
		}
	}
}

// Nodes that add users at the same time can take the list beyond its limits.
func TestOverfullListAllowsRevocations(t *testing.T) {
	n := newNode(t)
	n.set(Change{Name: "pump"})
	n.leaveRoom(-1)
	n.usage.used.users = MaxUsers + 1
	n.set(Change{Name: "pump", KeepOld: time.Hour})
	if n.endOld("pump") != 1 || !n.revoke("pump") {
		t.Error("the passwords were not ended")
	}
}

func TestConcurrentChangesShareTheRoom(t *testing.T) {
	m := new(noteLog).join(t)
	m.leaveRoom(200) // for one user
	m.Join(m)
	m.writeErr = errBroker
	m.refuse(ErrUnavailable, Change{Name: "a"})

	m.writeErr = nil
	m.beforeWrite = func() {
		if err := m.Check(t.Context(), slices.Values([]Change{{Name: "b"}})); !errors.Is(err, ErrFull) {
			t.Errorf("the room of a user that is being stored was offered again: %v", err)
		}
	}
	m.set(Change{Name: "a"})
}

func TestBatchesAreLimited(t *testing.T) {
	n := newNode(t)
	var names []string
	var changes []Change
	var records []Record
	for i := range MaxBatch + 1 {
		name := strconv.Itoa(i)
		names, changes = append(names, name), append(changes, Change{Name: name})
		records = append(records, Record{Name: name, Revoked: 1, Version: 1})
	}

	_, set := n.Set(t.Context(), changes)
	_, merge := n.MergeRecords(t.Context(), records)
	_, _, endOld := n.EndOld(t.Context(), names)
	_, revoke := n.Delete(t.Context(), names)
	for i, err := range []error{set, merge, endOld, revoke} {
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("call %d returned %v", i, err)
		}
	}
	_, err := n.Delete(t.Context(), names[:MaxBatch])
	testutil.Must(t, err)
}
