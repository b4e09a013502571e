package rocketmq

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// aclRemark is the remark that RocketMQ 4.9.7 returns when access control denies a request
// (PlainPermissionManager).
const aclRemark = "org.apache.rocketmq.acl.common.AclException: No default permission for t, " +
	"org.apache.rocketmq.acl.plain.PlainPermissionManager.checkPerm(PlainPermissionManager.java:601)"

// Some error responses can come after the broker has stored the message, as with DLedgerCommitLog.
// The retry must then be marked as a resend, both for batched and for individual sends.
func TestErrorAfterAppendIsResentWithMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results := []testkit.Reply{
			// RocketMQ 4.9.7 and 5.1.4 use code 1.
			{Code: 1, Remark: "[PC_SYNCHRONIZED]broker busy, start flow control for a while"},
			// RocketMQ 5.4.0 and 5.5.0 use code 2.
			{Code: 2, Remark: "[PC_SYNCHRONIZED]broker busy, start flow control for a while"},
			{Code: 1, Remark: "in-sync replicas not enough"},
			{Code: 1, Remark: "UNKNOWN_ERROR"},
		}
		for _, lmq := range []java.Dispatch{java.Never, java.Always} {
			f := testkit.StartFakeCluster(t, 1, "t")
			f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply {
				if n%2 == 1 {
					return testkit.Reply{Append: true}
				}
				answer := results[n/2]
				answer.Append = true
				return answer
			}
			s := startStore(t, f, Options{Java: java.Settings{Dispatch: lmq}})
			beginSession(t, s)
			a := testkit.NewResults(t)
			for i := range results {
				s.publishQoS2(uint16(i+1), "x", a, uint64(i))
				a.WaitAppended(i + 1)
			}
			got := f.Brokers[0].Appended()
			if len(got) != 2*len(results) {
				t.Fatalf("appended %d times", len(got))
			}
			for i, answer := range results {
				if one, two := got[2*i], got[2*i+1]; one.Key != two.Key || one.After != "" || two.After == "" {
					t.Errorf("after %q with lmqDispatch=%s: the resend has key %s and mark %q, the original has key %s",
						answer.Remark, lmq, two.Key, two.After, one.Key)
				}
			}
		}
	})
}

// When access control denies a topic, the batch is not split, and a QoS 2 message counts as
// definitely not stored.
func TestAccessControlWithoutACode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, s, a := publishTwoBatches(t, Options{}, 9,
			func(int, []testkit.Sent) testkit.Reply { return testkit.Reply{Code: 1, Remark: aclRemark} })
		for _, one := range a.Wait(9)[1:] {
			if one.Err == nil || !strings.Contains(one.Err.Error(), "permissions of the access key") ||
				!strings.Contains(one.Err.Error(), "No default permission") {
				t.Errorf("append %d completed with %v", one.Token, one.Err)
			}
		}
		if n := len(f.Brokers[0].Requests()); n != 2 {
			t.Errorf("%d requests, want one for the rejected batch", n-1)
		}
		beginSession(t, s)
		s.publishQoS2(1, "x", a, 9)
		a.Wait(10)
		k := testkit.Kinds(f.System.SyncChanges(t, s, "c"))
		if !slices.Equal(k[len(k)-2:], []store.ChangeKind{store.Receive, store.Refused}) {
			t.Errorf("the session log has %v", k)
		}
	})
}

// A topic with cleanup.policy=COMPACTION rejects messages that have no KEYS property, using the
// same response code as for an oversized message. The error must quote the broker's remark instead
// of blaming the size.
func TestErrorQuotesTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
			return testkit.Reply{Code: 13, Remark: "Required message key is missing"}
		}
		s := startStore(t, f, Options{})
		a := testkit.NewResults(t)
		s.publish("t/a", "x", a, 0)
		if text := a.Wait(1)[0].Err.Error(); !strings.Contains(text, "Required message key is missing") ||
			strings.Contains(text, store.ErrTooLarge.Error()) {
			t.Errorf("the publish completed with %s", text)
		}
	})
}

// If a broker has reached its LMQ quota, the message is resent with only the LMQs that already
// exist on that broker.
func TestBrokerLMQQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		f.Version, f.KV = "V5_5_0", map[string]string{"t": "t/+,t/#"}
		b := f.Brokers[0]
		b.Hook = func(r *remotingtest.Request) bool {
			if r.Code != 30 || !strings.HasPrefix(r.Fields["topic"], codec.LMQPrefix) {
				return false
			}
			// The two wildcard LMQs get the offset 0, which means that they do not exist.
			r.Reply(0, "", map[string]string{"offset": strconv.Itoa(len(r.Fields["topic"]) - len("%LMQ%t%#%"))}, nil)
			return true
		}
		b.Plan = func(_ int, batch []testkit.Sent) testkit.Reply {
			if names := batch[0].Property(codec.PropDispatch); strings.Contains(names, "#") {
				return testkit.Reply{Code: 2017, Remark: "[LMQ_CONSUME_QUEUE_NUM_EXCEEDED]lmq consume queue num exceeded."}
			}
			return testkit.Reply{Append: true}
		}
		s := startStore(t, f, Options{Java: java.Settings{Dispatch: java.Always}})
		a := testkit.NewResults(t)
		for i, payload := range []string{"0", "1", "2"} {
			s.publish("t/long", payload, a, uint64(i))
		}
		testkit.InOrder(t, a.WaitAppended(3))
		if got := testkit.Payloads(b.Appended()); got != "0 1 2" {
			t.Errorf("appended %s", got)
		}
		for _, m := range b.Appended() {
			if got := m.Property(codec.PropDispatch); got != "%LMQ%t%long%" {
				t.Errorf("unexpected LMQs %q", got)
			}
			if m.Property(codec.PropTopic) != "t/long" || m.After != "" {
				t.Errorf("properties %v", m.Properties())
			}
		}
		if n := s.stats.LMQLeftOut.Load(); n != 6 {
			t.Errorf("%d LMQs omitted, want 6", n)
		}
	})
}
