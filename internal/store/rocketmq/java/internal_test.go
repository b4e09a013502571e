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

// LMQs are still written for some time after the last Java proxy was seen, because its clients
// still have sessions.
func TestLMQWritingLingers(t *testing.T) {
	l := &Proxies{log: throttle.New(testkit.Logger(), time.Second, time.Now)}
	if l.needsLMQs(nil) {
		t.Error("LMQs are written without any Java proxy")
	}
	if !l.needsLMQs([]string{"10.0.0.1@1#1"}) {
		t.Error("LMQs are not written although a Java proxy is running")
	}
	l.wildcards.Store(&map[string][]codec.Wildcard{})
	if !l.needsLMQs(nil) {
		t.Error("LMQ writing stopped as soon as the last Java proxy did")
	}
	l.watching.seen = l.watching.seen.Add(-linger)
	if l.needsLMQs(nil) || l.wildcards.Load() != nil {
		t.Error("LMQ writing did not stop after the linger period")
	}
}

func TestRegisteredFilters(t *testing.T) {
	wild, left := readWildcards(map[string]string{
		"ALL_FIRST_TOPICS": "t1,t2", "LMQ_CONNECT_NODES": "10.0.0.1",
		"t1": "t1/+,t1/+/,t1/a,,t1/a#,t1/#/x,t1/a+,t1/\x01/+", "t2": "", "t3": "t3/#",
	})
	if len(wild) != 2 || len(wild["t1"]) != 1 || wild["t1"][0].Queue != "%LMQ%t1%+%" || len(wild["t3"]) != 1 || left != 4 {
		t.Errorf("%+v, %d omitted", wild, left)
	}
	var many []string
	for i := range maxWildcards + 5 {
		many = append(many, fmt.Sprint("t/", i, "/+"))
	}
	if list, left := readFilters(strings.Join(many, ",")); len(list) != maxWildcards || left != 5 {
		t.Errorf("%d filters, %d omitted", len(list), left)
	}
}

// The set of client-controlled names is bounded, and names expire after a few days.
func TestNameSetIsBounded(t *testing.T) {
	set := nameSet{limit: 2}
	now := time.Unix(1_000_000_000, 0)
	for _, step := range []struct {
		name  uint64
		after time.Duration
		want  bool
	}{
		{1, 0, true},
		{2, 0, true},
		{3, 0, false},
		{1, 80 * time.Hour, true},
		{3, 0, false},
		{3, 80 * time.Hour, true},
		{2, 0, false},
		{1, 0, true},
	} {
		now = now.Add(step.after)
		if got := set.add(step.name, now); got != step.want {
			t.Errorf("%+v: %t", step, got)
		}
	}
}

// An unresponsive broker is skipped for a while, and each outage is logged once.
func TestUnresponsiveBrokerIsSkipped(t *testing.T) {
	var b brokerState
	now := time.Unix(1000, 0)
	for _, step := range []struct {
		after    time.Duration
		err      error
		ask, log bool
	}{
		{0, errors.New("away"), true, true},
		{failureBackoff - 1, nil, false, false},
		{1, errors.New("away"), true, false},
		{failureBackoff, nil, true, false},
		{0, errors.New("away"), true, true},
	} {
		now = now.Add(step.after)
		query := b.mayQuery(now)
		if query != step.ask || (query && b.noteResult(step.err, now) != step.log) {
			t.Errorf("%+v: mayQuery = %v", step, query)
		}
	}
	b.lmqDisabled.Store(true)
	if b.mayQuery(now.Add(time.Hour)) {
		t.Error("a broker without LMQs is queried")
	}
}
