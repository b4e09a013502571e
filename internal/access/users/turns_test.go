package users

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// call changes the list of a member.
type call func(m *member) error

func setting(changes ...Change) call {
	return func(m *member) error {
		_, err := m.Set(m.t.Context(), changes)
		return err
	}
}

// stall starts a call, and holds it up before RocketMQ has stored its notes.
func (m *member) stall(c call) (finish func()) {
	release, done := make(chan struct{}), make(chan error, 1)
	m.beforeWrite = func() { testutil.Hold(m.t, release) }
	go func() { done <- c(m) }()
	synctest.Wait()
	return func() {
		close(release)
		testutil.Must(m.t, testutil.Receive(m.t, done))
	}
}

func TestWhichCallsWait(t *testing.T) {
	add := func(name string) Change { return Change{Name: name, UnlessExists: true} }
	setNew, addNew, setPump := setting(Change{Name: "new"}), setting(add("new")), setting(Change{Name: "pump"})
	endOld := func(m *member) error {
		_, _, err := m.EndOld(m.t.Context(), []string{"pump"})
		return err
	}
	revoke := func(m *member) error {
		_, err := m.Delete(m.t.Context(), []string{"pump"})
		return err
	}

	for name, tt := range map[string]struct {
		first, second call
		waits         bool
	}{
		"set after set":              {setNew, setNew, false},
		"add after set":              {setNew, addNew, true},
		"set after add":              {addNew, setNew, true},
		"set after a batch with add": {setting(Change{Name: "z"}, add("new"), Change{Name: "a"}), setNew, true},
		"add of another name":        {addNew, setting(add("other")), false},
		"add of an existing user":    {setPump, setting(add("pump")), false},
		"end old after set":          {setPump, endOld, true},
		"set after end old":          {endOld, setPump, true},
		"delete after end old":       {endOld, revoke, false},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			m := new(noteLog).join(t)
			m.set(Change{Name: "pump"})
			m.set(Change{Name: "pump", KeepOld: time.Hour})

			finish, done := m.stall(tt.first), make(chan error, 1)
			go func() { done <- tt.second(m) }()
			synctest.Wait()
			if waits := len(done) == 0; waits != tt.waits {
				t.Errorf("the second call waits: %t", waits)
			}
			finish()
			testutil.Must(t, testutil.Receive(t, done))
		})
	}
}

// An add that has found a user must not undo a deletion that happens while it waits.
func TestWaitingAddLeavesDeletedUserAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(noteLog).join(t)
		m.set(Change{Name: "stolen"})
		finish := m.stall(setting(Change{Name: "slow"}))

		var adding sync.WaitGroup
		adding.Go(func() {
			results, err := m.Set(t.Context(), []Change{{Name: "stolen", UnlessExists: true}, {Name: "slow", UnlessExists: true}})
			if err != nil || results[0].Outcome != Exists || results[1].Outcome != Exists {
				t.Errorf("got %+v, %v", results, err)
			}
		})
		synctest.Wait()
		m.revoke("stolen")
		finish()
		adding.Wait()
		if !m.IsDeleted("stolen") {
			t.Error("the user is back")
		}
	})
}

func TestCanceledChangeKeepsThePassword(t *testing.T) {
	n := newNode(t)
	password := n.set(Change{Name: "pump"}).Password
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []Change{{Name: "pump"}, {Name: "pump", Password: "chosen"}} {
		if _, err := n.Set(canceled, []Change{c}); !errors.Is(err, context.Canceled) || n.login("pump", password) == nil {
			t.Errorf("%+v has replaced the password, or returned %v", c, err)
		}
	}
}
