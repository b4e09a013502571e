package java

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// Light queues are written for some time after the last Java proxy was seen: its clients have sessions.
func TestJavaProxiesAreWaitedFor(t *testing.T) {
	l := &Proxies{log: throttle.New(testkit.Logger(), time.Second, time.Now)}
	if l.needsLightQueues(nil) {
		t.Error("light queues are written without Java proxies")
	}
	if !l.needsLightQueues([]string{"10.0.0.1@1#1"}) {
		t.Error("no light queues with a Java proxy")
	}
	l.wildcards.Store(&map[string][]codec.Wildcard{})
	if !l.needsLightQueues(nil) {
		t.Error("light queues end as soon as the last Java proxy does")
	}
	l.watching.seen = l.watching.seen.Add(-linger)
	if l.needsLightQueues(nil) || l.wildcards.Load() != nil {
		t.Error("light queues do not end")
	}
}

func TestRegisteredFilters(t *testing.T) {
	wild, left := readWildcards(map[string]string{
		"ALL_FIRST_TOPICS": "t1,t2", "LMQ_CONNECT_NODES": "10.0.0.1",
		"t1": "t1/+,t1/+/,t1/a,,t1/a#,t1/#/x,t1/a+,t1/\x01/+", "t2": "", "t3": "t3/#",
	})
	if len(wild) != 2 || len(wild["t1"]) != 1 || wild["t1"][0].Queue != "%LMQ%t1%+%" || len(wild["t3"]) != 1 || left != 4 {
		t.Errorf("%+v, %d left out", wild, left)
	}
	var many []string
	for i := range maxWildcards + 5 {
		many = append(many, fmt.Sprint("t/", i, "/+"))
	}
	if list, left := readFilters(strings.Join(many, ",")); len(list) != maxWildcards || left != 5 {
		t.Errorf("%d filters, %d left out", len(list), left)
	}
}

// The names that clients may have made are bounded, and are forgotten after some days.
func TestNameSetIsBounded(t *testing.T) {
	set := nameSet{most: 2}
	now := time.Unix(1_000_000_000, 0)
	for _, step := range []struct {
		name  uint64
		after time.Duration
		want  bool
	}{{1, 0, true}, {2, 0, true}, {3, 0, false}, {1, 80 * time.Hour, true}, {3, 0, false}, {3, 80 * time.Hour, true}, {2, 0, false}, {1, 0, true}} {
		now = now.Add(step.after)
		if got := set.add(step.name, now); got != step.want {
			t.Errorf("%+v: %t", step, got)
		}
	}
}

// A broker that does not answer is not asked again for a while, and its silence is logged once.
func TestSilentBrokerIsLeftAlone(t *testing.T) {
	var b brokerState
	now := time.Unix(1000, 0)
	for _, step := range []struct {
		after    time.Duration
		err      error
		ask, log bool
	}{
		{0, errors.New("away"), true, true},
		{missedPause - 1, nil, false, false},
		{1, errors.New("away"), true, false},
		{missedPause, nil, true, false},
		{0, errors.New("away"), true, true},
	} {
		now = now.Add(step.after)
		ask := b.mayAsk(now)
		if ask != step.ask || ask && b.noteAnswer(step.err, now) != step.log {
			t.Errorf("%+v: asked %v", step, ask)
		}
	}
	b.none.Store(true)
	if b.mayAsk(now.Add(time.Hour)) {
		t.Error("a broker without light queues is asked")
	}
}
