package userlist_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestChangesSpread(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.intercept(testkit.CodePull, func(*remotingtest.Request) { t.Error("an unused list was read") }, "a", "b")
		first, second, third := w.start(""), w.start(""), w.start("")
		pass(3 * time.Second)
		first.requireUsers()
		w.heal()
		first.set("stolen")
		second.revoke("stolen") // without any delay, as behind a load balancer
		first.set("pump")
		pass(time.Second)
		third.requireUsers("pump")
		pass(3 * time.Second)
		before := w.countNotes("a")
		w.start("").requireUsers("pump")
		pass(10 * time.Second)
		if w.countNotes("a") != before {
			t.Errorf("an idle list has grown from %d notes to %d", before, w.countNotes("a"))
		}
		third.requireProblems()
	})
}

func TestUnreadableList(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		old := w.start("")
		old.set("pump")
		old.stop()
		w.intercept(testkit.CodePull, deny, "a", "b")
		old, fresh := w.start(old.journal), w.start("")
		old.requireUsers("pump")
		old.requireProblems("UsersStale")
		fresh.requireProblems("UsersUnavailable")
		if _, err := fresh.Delete(t.Context(), []string{"pump"}); fresh.Ready() || !errors.Is(err, users.ErrUnavailable) {
			t.Errorf("ready: %t, delete: %v", fresh.Ready(), err)
		}
		w.heal()
		pass(2 * time.Second)
		for _, n := range []*node{old, fresh} {
			n.requireUsers("pump")
			n.requireProblems()
		}
	})
}

// An account without rights for the topic loses nothing by trying to use it.
func TestDeniedFirstUse(t *testing.T) {
	for _, code := range []int32{testkit.CodeCreateTopic, testkit.CodePull, testkit.CodeSend} {
		simulate(t, func(t *testing.T, w *world) {
			w.intercept(code, deny, "a", "b")
			n := w.start("")
			if err := n.trySet("pump"); !errors.Is(err, users.ErrUnavailable) || !strings.Contains(err.Error(), topic) {
				t.Errorf("request %d: %v", code, err)
			}
			pass(3 * time.Second)
			n.requireProblems()
			w.start("").requireUsers()
			w.heal()
			n.set("pump")
		})
	}
}

func TestDeletionOutlivesOutage(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		n, other := w.start(""), w.start("")
		n.set("pump", "stolen")
		before := n.Hashes("pump")
		w.intercept(testkit.CodeSend, deny, "a", "b")
		if err := n.trySet("pump"); !errors.Is(err, users.ErrUnavailable) || !slices.Equal(n.Hashes("pump"), before) {
			t.Errorf("a failed rotation has changed the password, or returned %v", err)
		}
		if _, err := n.Delete(t.Context(), []string{"stolen"}); !errors.Is(err, users.ErrNotShared) {
			t.Error(err)
		}
		pass(4 * time.Second)
		n.requireProblems("UsersNotSaved")
		n.stop()
		w.heal()
		other.set("stolen") // it is later, but does not know of the deletion
		n = w.start(n.journal)
		pass(4 * time.Second)
		for _, n := range []*node{n, other} {
			n.requireUsers("pump")
			n.requireProblems()
		}
	})
}

// One node can write only to broker a, and then another can read only broker b.
func TestChangesThatMissEachOther(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		n := w.start("")
		n.set("leaked", "same")
		leaked, same := n.Hashes("leaked")[0], n.Hashes("same")[0]
		w.intercept(testkit.CodeSend, deny, "b")
		n.set("leaked", "same", "stolen")
		n.stop()
		w.intercept(testkit.CodePull, deny, "a")
		pass(time.Second)
		n = w.start("")
		_, setErr := n.Set(t.Context(), []users.Change{{Name: "leaked", KeepOld: time.Hour}, {Name: "same", Hash: same}})
		_, deleteErr := n.Delete(t.Context(), []string{"stolen"})
		testutil.Must(t, errors.Join(setErr, deleteErr))
		w.heal()
		pass(time.Second)
		n.requireUsers("leaked", "same")
		if slices.Contains(n.Hashes("leaked"), leaked) || n.Hashes("same")[0] != same {
			t.Error("a replaced password is valid")
		}
	})
}

// Whatever happens to the copy on broker a, it becomes sufficient on its own again.
func TestCopyIsRestored(t *testing.T) {
	for name, fault := range map[string]func(w *world, n *node){
		"missed a write": func(w *world, n *node) {
			w.intercept(testkit.CodeSend, ignore, "a")
			n.revoke("stolen")
			w.heal()
		},
		"truncated": func(w *world, n *node) {
			n.revoke("stolen")
			w.edit("a", func(log []testkit.Sent) []testkit.Sent { return log[:2] })
		},
		"truncated and refilled": func(w *world, n *node) {
			n.revoke("stolen")
			w.edit("a", func(log []testkit.Sent) []testkit.Sent { return append(log[:2], log[0], log[0], log[0]) })
		},
		"refilled to the same length": func(w *world, n *node) {
			n.revoke("stolen")
			w.edit("a", func(log []testkit.Sent) []testkit.Sent { return slices.Repeat(log[1:2], len(log)) })
		},
		"expired": func(w *world, n *node) {
			n.revoke("stolen")
			pass(10 * time.Second)
			w.Broker("a").Expire(time.Now().Add(-5 * time.Second))
		},
		"replaced": func(w *world, n *node) {
			w.Remove("a")
			n.revoke("stolen")
			w.Add("a")
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(_ *testing.T, w *world) {
				n := w.start("")
				n.set("pump", "stolen")
				fault(w, n)
				pass(20 * time.Second)
				n.requireProblems()
				n.stop()
				w.edit("b", func([]testkit.Sent) []testkit.Sent { return nil })
				w.start("").requireUsers("pump")
			})
		})
	}
}

func TestNewBrokerGetsACopy(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		n := w.start("")
		n.set("pump")
		w.Add("c")
		pass(15 * time.Second)
		n.stop()
		w.intercept(testkit.CodePull, ignore, "a", "b")
		w.start("").requireUsers("pump")
	})
}

func TestLongList(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		n := w.start("")
		n.set("first")
		w.edit("a", func(log []testkit.Sent) []testkit.Sent { return append(log, testkit.Sent{}) })
		// Brokers return fewer messages than were requested, and not always the same number.
		w.On(func(_ *testkit.ElasticBroker, r *remotingtest.Request) bool {
			if r.Code == testkit.CodePull && r.Fields["topic"] == topic {
				r.Fields["maxMsgNums"] = fmt.Sprint(len(r.Fields["queueOffset"]) + 1)
			}
			return false
		})
		for i := range 150 {
			n.set(fmt.Sprint(i))
		}
		if fresh := w.start(""); fresh.Count() != 151 || fresh.store.Stats().NotRegistered.Load() != 1 {
			t.Errorf("%d users, and %d skipped messages", fresh.Count(), fresh.store.Stats().NotRegistered.Load())
		}
	})
}
