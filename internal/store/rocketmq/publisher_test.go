package rocketmq

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Another node learns the publishers of retained messages, even if their names together exceed the
// properties of one RocketMQ message.
func TestRetainedPublishersReachOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 200
		f := testkit.StartFakeCluster(t, 1, "t")
		publisherOf := func(topic string) store.Publisher {
			return store.NewPublisher(topic+strings.Repeat("c", 1000), topic+strings.Repeat("u", 2000))
		}
		s, done := startStore(t, f, Options{Retained: &retain.Limits{}}), testkit.NewResults(t)
		for i := range uint64(n) {
			topic := fmt.Sprint("t/", i)
			s.Append(&store.Message{Topic: topic, Payload: []byte("x"), QoS: 1, Retain: true, Publisher: publisherOf(topic)}, done, i)
		}
		done.WaitAppended(n)
		other := startStore(t, f, Options{Retained: &retain.Limits{}})
		recs, _, err := other.FindRetained("#", "", nil, 1<<20)
		testutil.Must(t, err)
		testutil.Must(t, other.AddPublishers(recs))
		if len(recs) != n {
			t.Fatalf("found %d retained messages", len(recs))
		}
		for _, rec := range recs {
			if rec.Publisher != publisherOf(rec.Topic) {
				t.Fatalf("%s has the publisher %.20q", rec.Topic, rec.Publisher)
			}
		}
	})
}
