package consumer_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const app = "$bridge/webhook/app"

func (s *site) expectFilters(want map[string]byte) {
	s.t.Helper()
	stored, err := s.store.Load(app)
	testutil.Must(s.t, err)
	got := map[string]byte{}
	for sub := range stored.Filters() {
		got[sub.Filter] = sub.QoS
	}
	if !maps.Equal(got, want) {
		s.t.Errorf("the stored filters are %v, want %v", got, want)
	}
}

// A message arrives if every set of filters since its publication has matched it. Otherwise it is
// counted, if it was pending.
func TestEdits(t *testing.T) {
	filters := strings.Fields("# a/# a/+ +/x a/x +/+/z a/x/# b/# +/y a")
	for _, seed := range testutil.Seeds(t, 12, 500) {
		simulate(t, fmt.Sprint(seed), func(t *testing.T, s *site) {
			rng, r := rand.New(rand.NewPCG(seed, 0)), new(receiver)
			var pending []string
			var h *hook
			s.start()
			for round := range 5 {
				chosen := []string{filters[rng.IntN(len(filters))], filters[rng.IntN(len(filters))]}
				unwanted := func(text string) bool {
					name, _, _ := strings.Cut(text, ":")
					return !topic.Match(chosen[0], name) && !topic.Match(chosen[1], name)
				}
				before, count := len(pending), -s.sessions.Stats().Dropped.Count(drop.BridgeUnmapped)
				h, pending = r.hook("app", chosen...), slices.DeleteFunc(pending, unwanted)
				if rng.IntN(3) == 0 {
					s.start(h)
					count = 0
				} else {
					s.reload(h)
				}
				for name := range strings.FieldsSeq("a a/x a/y b/x b/y a/x/z b/y/z") {
					added := slices.DeleteFunc(s.publish(name, fmt.Sprint(round, "."), rng.IntN(5), 0), unwanted)
					pending, before = append(pending, added...), before+len(added)
				}
				time.Sleep(time.Duration(1+rng.IntN(3000)) * time.Millisecond)
				count += s.sessions.Stats().Dropped.Count(drop.BridgeUnmapped)
				if int(count) != before-len(pending) {
					t.Errorf("%q: counted %d, want %d", chosen, count, before-len(pending))
				}
			}
			s.expect(r, pending)
			s.expectFilters(h.filters)
		})
	}
	simulate(t, "to QoS 0", func(_ *testing.T, s *site) {
		r := new(receiver)
		s.start(r.hook("app", "a/#"))
		pending, h := s.publish("a/1", "", 30, 0), r.hook("app")
		h.filters["a/#"] = 0
		s.reload(h)
		s.expect(r, pending)
		s.expectFilters(h.filters)
	})
	simulate(t, "on a full disk", func(_ *testing.T, s *site) {
		r := new(receiver)
		s.start(r.hook("app", "a/+"))
		pending := s.tryPublish("a/1", "", 1000, 100<<10)
		s.reload(r.hook("app", "+/1", "b/#"))
		s.expect(r, pending)
		s.expect(r, s.publish("b/2", "", 20, 100<<10))
	})
}

func TestDiscard(t *testing.T) {
	simulate(t, "leaves no gap", func(t *testing.T, s *site) {
		r := new(receiver)
		s.start(r.hook("app", "a"))
		s.publish("a", "old", 30, 0)
		for range 2 { // the second time, it is detached
			_, err := s.sessions.EndSession(t.Context(), app)
			testutil.Must(t, err)
		}
		s.expect(r, s.publish("a", "new", 30, 0))
	})
}

func TestRemoved(t *testing.T) {
	for name, count := range map[string]int{"collects": 20, "gives way": 300} {
		simulate(t, name, func(t *testing.T, s *site) {
			r := new(receiver)
			s.start(r.hook("app", "a"))
			early := s.publish("a", "early", 30, 100<<10)
			s.reload()
			if !s.hasProblem("BridgeRemoved") {
				t.Error("no problem names it")
			}
			s.start()
			time.Sleep(time.Second)
			late := s.publish("a", "late", count, 100<<10)
			time.Sleep(time.Minute)
			deleted := s.sessions.Stats().Dropped.Count(drop.BridgeRemoved)
			s.reload(r.hook("app", "a"))
			if s.hasProblem("BridgeRemoved") || (deleted == 0) != (name == "collects") {
				t.Errorf("%d messages were deleted, and the problems are %v", deleted, s.set.Problems())
			}
			s.expect(r, early, late[deleted:])
		})
	}
	simulate(t, "repeats messages after a rename", func(t *testing.T, s *site) {
		old, renamed := new(receiver), new(receiver)
		s.start(old.hook("app", "a"))
		early := s.publish("a", "early", 3, 0)
		s.reload(renamed.hook("other", "a"))
		late := s.publish("a", "late", 3, 0)
		s.expect(renamed, late)
		if all := s.set.Problems(); len(all) != 1 || !strings.Contains(all[0].Hint, "after a rename, that repeats") {
			t.Errorf("the problems are %v", all)
		}
		s.reload(old.hook("app", "a"))
		s.expect(old, early, late)
	})
	simulate(t, "is deleted", func(t *testing.T, s *site) {
		s.start(new(receiver).hook("app", "a"))
		s.reload()
		if _, err := s.sessions.EndSession(t.Context(), app); err != nil || s.hasProblem("BridgeRemoved") {
			t.Errorf("got %v and %v", err, s.set.Problems())
		}
	})
}

func TestImportIntoRunningConsumer(t *testing.T) {
	for name, own := range map[string]int{"empty": 0, "in flight": 3, "behind": 30} {
		simulate(t, name, func(t *testing.T, s *site) {
			open := func() *transfer.Transfer {
				return transfer.New(transfer.Options{
					Store: s.store, Groups: s.sessions.SharedGroups(), Reserve: s.sessions.Reserve,
					Clock: s.sessions.Clock(), NoJournal: true,
				})
			}
			var file bytes.Buffer
			r := new(receiver)
			s.start(r.hook("app", "a"))
			old := s.publish("a", "old", 30, 0)
			s.start(r.hook("app", "a"))
			err := open().Export(t.Context(), &file)
			testutil.Must(t, err)

			s.disk = local.NewMemoryFS(16 << 20)
			s.start(r.hook("app", "a"))
			before := s.publish("a", "before", own, 0)
			for _, want := range []int64{30, 0} { // the second import finds the first one pending
				time.Sleep(2 * time.Second)
				report, err := open().Import(t.Context(), bytes.NewReader(file.Bytes()), transfer.ImportOptions{})
				if err != nil || report.Pending != want {
					t.Fatalf("got %+v and %v", report, err)
				}
			}
			after := s.publish("a", "after", 30, 0)
			s.start(r.hook("app", "a"))
			s.expect(r, before, old, after)
		})
	}
}
