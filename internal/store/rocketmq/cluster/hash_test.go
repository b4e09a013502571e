package cluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// queuesOf creates the given number of queues of a topic on each broker.
func queuesOf(topic string, brokers []string, each int32) []*Queue {
	var qs []*Queue
	for _, b := range brokers {
		for id := range each {
			n := QueueName{Topic: topic, Broker: b, ID: id}
			qs = append(qs, &Queue{Name: n, Key: n.Key()})
		}
	}
	return qs
}

// The choice of queue must be the same on every node and in every version. If this test fails, fix
// ChooseQueue and not the test, because otherwise the topics of running installations would move to
// other queues and messages would be reordered.
func TestChooseQueueIsStable(t *testing.T) {
	if got := (QueueName{Topic: "t1", Broker: "broker-a", ID: 7}).Key(); got != 0xdfac4ca2b43ae33d {
		t.Errorf("key of t1/broker-a/7 is %#x", uint64(got))
	}
	qs := queuesOf("t1", []string{"broker-a", "broker-b"}, 4)
	for topic, want := range map[string]string{
		"t1":            "t1/broker-b/3",
		"t1/a":          "t1/broker-b/3",
		"t1/b":          "t1/broker-b/2",
		"/t1/a":         "t1/broker-a/1",
		"t1/\u2605":     "t1/broker-a/2",
		"t1/sensors/42": "t1/broker-a/0",
	} {
		if got := ChooseQueue(topic, qs).Name.String(); got != want {
			t.Errorf("%q: %s, want %s", topic, got, want)
		}
	}
}

func TestChooseQueueFromEmptyList(t *testing.T) {
	if q := ChooseQueue("t1/a", nil); q != nil {
		t.Errorf("chose %v from an empty list", q.Name)
	}
}

func TestChooseQueueIgnoresOrder(t *testing.T) {
	qs := queuesOf("t1", []string{"a", "b", "c"}, 8)
	reversed := slices.Clone(qs)
	slices.Reverse(reversed)
	for i := range 1000 {
		topic := fmt.Sprint("t1/", i)
		if a, b := ChooseQueue(topic, qs), ChooseQueue(topic, reversed); a != b {
			t.Fatalf("%s: %v and %v", topic, a.Name, b.Name)
		}
	}
	tied := queuesOf("t1", []string{"b", "a"}, 2) // All of these queues get the same score.
	for _, q := range tied {
		q.Key = 1
	}
	if got := ChooseQueue("t1", tied).Name.String(); got != "t1/a/0" {
		t.Errorf("chose %s from queues with equal scores, want t1/a/0", got)
	}
}

// Removing a broker moves only its own topics, and spreads them over all remaining queues.
func TestChooseQueueMovesFewTopics(t *testing.T) {
	const topics = 24_000
	qs := queuesOf("t1", []string{"a", "b", "c"}, 8)
	left := slices.DeleteFunc(slices.Clone(qs), func(q *Queue) bool { return q.Name.Broker == "b" })
	got := map[*Queue]int{}
	moved := map[*Queue]int{}
	for i := range topics {
		topic := fmt.Sprint("t1/device/", i)
		before, after := ChooseQueue(topic, qs), ChooseQueue(topic, left)
		got[before]++
		switch {
		case before.Name.Broker == "b":
			moved[after]++
		case before != after:
			t.Fatalf("%s moved from %v to %v", topic, before.Name, after.Name)
		}
	}
	for _, q := range qs {
		// The mean is 1,000, and 5 standard deviations are 155.
		if n := got[q]; n < 850 || n > 1150 {
			t.Errorf("%v has %d topics", q.Name, n)
		}
	}
	for _, q := range left {
		if n := moved[q]; n < 390 || n > 610 { // The mean is 500.
			t.Errorf("%v received %d of the moved topics", q.Name, n)
		}
	}
}

func BenchmarkChoose(b *testing.B) {
	for _, n := range []int32{8, 64} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			qs := queuesOf("sensors", []string{"broker-a"}, n)
			b.ReportAllocs()
			for b.Loop() {
				ChooseQueue("sensors/building-7/floor-3/room-12/temperature", qs)
			}
		})
	}
}

func TestChooseQueueDoesNotAllocate(t *testing.T) {
	qs := queuesOf("t1", []string{"a", "b"}, 8)
	testkit.Allocates(t, "choose", 0, func() { ChooseQueue("t1/a", qs) })
}
