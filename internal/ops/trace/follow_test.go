package trace

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func newFollower(t *testing.T) (f *Follower, now *time.Time) {
	t.Helper()
	at := time.UnixMilli(1_700_000_000_000)
	return New(func() time.Time { return at }, func(*Step) {}), &at
}

// A rule ends by itself, and then nothing is noted.
func TestRuleEnds(t *testing.T) {
	f, now := newFollower(t)
	r, err := f.Follow(Rule{Client: "c"})
	if err != nil || !r.Until.Equal(now.Add(UsualTime)) {
		t.Fatalf("%+v, %v", r, err)
	}
	if !f.Wants("t", "c", 0) || f.Wants("t", "other", 0) {
		t.Error("it is not the client's messages that are followed")
	}
	*now = r.Until
	if f.Wants("t", "c", 0) || f.On() || len(f.Rules()) != 0 {
		t.Error("it is followed after its time")
	}
}

func TestRefusedRules(t *testing.T) {
	f, now := newFollower(t)
	for want, r := range map[string]Rule{
		"name a client":      {},
		"no topic filter":    {Filter: "a/#/b"},
		"for 1h0m0s at most": {Client: "c", Until: now.Add(2 * time.Hour)},
	} {
		if _, err := f.Follow(r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", r, err, want)
		}
	}
	for i := range MaxRules {
		if _, err := f.Follow(Rule{Client: fmt.Sprint(i)}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := f.Follow(Rule{Client: "3"}); err != nil {
		t.Errorf("the time of a rule cannot be changed: %v", err)
	}
	if _, err := f.Follow(Rule{Client: "more"}); err == nil {
		t.Error("there is no limit")
	}
}

// What is noted is bounded: the oldest steps make room, and a rule that chooses too much ends.
func TestStepsAreBounded(t *testing.T) {
	f, _ := newFollower(t)
	if _, err := f.Follow(Rule{Filter: "#"}); err != nil {
		t.Fatal(err)
	}
	n := 0
	for f.Wants("t", "c", 0) {
		f.Note(Step{Station: Sent, Topic: "t", At: store.Position{Offset: int64(n)}})
		n++
	}
	steps := f.Steps()
	if n != ruledSteps || len(steps) != keptSteps || steps[0].At.Offset != int64(n-keptSteps) {
		t.Errorf("%d steps, %d kept from %d on", n, len(steps), steps[0].At.Offset)
	}
	if len(f.known) != keptSteps || f.Knows(store.Position{}) || !f.Knows(steps[0].At) {
		t.Errorf("%d places are known", len(f.known))
	}
}

func BenchmarkNobodyFollows(b *testing.B) {
	f := New(time.Now, func(*Step) {})
	for b.Loop() {
		if f.On() {
			b.Fatal("somebody does")
		}
	}
}
