package rocketmq

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// aclRemark is how access control of 4.9.7 refuses (PlainPermissionManager).
const aclRemark = "org.apache.rocketmq.acl.common.AclException: No default permission for t, org.apache.rocketmq.acl.plain.PlainPermissionManager.checkPerm(PlainPermissionManager.java:601)"

// What a broker may have appended before it refused comes again with the mark of a second copy, in batches and one by one. DLedgerCommitLog answers so.
func TestARefusalThatMayComeAfterTheAppend(t *testing.T) {
	answers := []testkit.Reply{
		{Code: 1, Remark: "[PC_SYNCHRONIZED]broker busy, start flow control for a while"}, // 4.9.7 and 5.1.4
		{Code: 2, Remark: "[PC_SYNCHRONIZED]broker busy, start flow control for a while"}, // 5.4.0 and 5.5.0
		{Code: 1, Remark: "in-sync replicas not enough"},
		{Code: 1, Remark: "UNKNOWN_ERROR"},
	}
	for _, lmq := range []java.Dispatch{java.Never, java.Always} {
		f := testkit.StartFarm(t, 1, "t")
		f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply {
			if n%2 == 1 {
				return testkit.Reply{Append: true}
			}
			answer := answers[n/2]
			answer.Append = true
			return answer
		}
		s := startStore(t, f, Options{Java: java.Settings{Dispatch: lmq}})
		begin(t, s)
		a := testkit.NewAnswers(t)
		for i := range answers {
			s.publish2(uint16(i+1), "x", a, uint64(i))
			a.WaitAppended(i + 1)
		}
		got := f.Brokers[0].Appended()
		if len(got) != 2*len(answers) {
			t.Fatalf("appended %d times", len(got))
		}
		for i, answer := range answers {
			if one, two := got[2*i], got[2*i+1]; one.Key != two.Key || one.After != "" || two.After == "" {
				t.Errorf("after %q, lmqDispatch=%s: a copy with key %s says %q, the first one has key %s", answer.Remark, lmq, two.Key, two.After, one.Key)
			}
		}
	}
}

// Access control refuses the topic: a batch is not taken apart for it, and a message of QoS 2 is certainly not stored.
func TestAccessControlWithoutACode(t *testing.T) {
	f, s, a := blocked(t, Options{}, 9, func(int, []testkit.Sent) testkit.Reply { return testkit.Reply{Code: 1, Remark: aclRemark} })
	for _, one := range a.Wait(9)[1:] {
		if one.Err == nil || !strings.Contains(one.Err.Error(), "rights of our access key") || !strings.Contains(one.Err.Error(), "No default permission") {
			t.Errorf("append %d was told %v", one.Token, one.Err)
		}
	}
	if n := len(f.Brokers[0].Requests()); n != 2 {
		t.Errorf("%d requests, want one for the batch that was refused", n-1)
	}
	begin(t, s)
	s.publish2(1, "x", a, 9)
	a.Wait(10)
	if k := s.changelog.Kinds(); !slices.Equal(k[len(k)-2:], []store.ChangeKind{store.Receive, store.Refused}) {
		t.Errorf("the changelog has %v", k)
	}
}

// A topic with cleanup.policy=COMPACTION wants KEYS: that has the code of a message that is too large.
func TestARefusalHasTheBrokersOwnWords(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
		return testkit.Reply{Code: 13, Remark: "Required message key is missing"}
	}
	s := startStore(t, f, Options{})
	a := testkit.NewAnswers(t)
	s.publish("t/a", "x", a, 0)
	if text := a.Wait(1)[0].Err.Error(); !strings.Contains(text, "Required message key is missing") || strings.Contains(text, store.ErrTooLarge.Error()) {
		t.Errorf("told %s", text)
	}
}

// A broker that makes no more light queues gets the message for those that it has.
func TestLightQueuesAboveTheQuotaOfABroker(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	f.Version, f.KV = "V5_5_0", map[string]string{"t": "t/+,t/#"}
	b := f.Brokers[0]
	b.Hook = func(r *remotingtest.Request) bool {
		if r.Code != 30 || !strings.HasPrefix(r.Fields["topic"], codec.LightQueuePrefix) {
			return false
		}
		r.Reply(0, "", map[string]string{"offset": strconv.Itoa(len(r.Fields["topic"]) - len("%LMQ%t%#%"))}, nil) // 0 of the filters, which have one character
		return true
	}
	b.Plan = func(_ int, batch []testkit.Sent) testkit.Reply {
		if names := batch[0].Property(codec.PropDispatch); strings.Contains(names, "#") {
			return testkit.Reply{Code: 2017, Remark: "[LMQ_CONSUME_QUEUE_NUM_EXCEEDED]lmq consume queue num exceeded."}
		}
		return testkit.Reply{Append: true}
	}
	s := startStore(t, f, Options{Java: java.Settings{Dispatch: java.Always}})
	a := testkit.NewAnswers(t)
	for i, payload := range []string{"0", "1", "2"} {
		s.publish("t/long", payload, a, uint64(i))
	}
	testkit.InOrder(t, a.WaitAppended(3))
	if got := testkit.Payloads(b.Appended()); got != "0 1 2" {
		t.Errorf("appended %s", got)
	}
	for _, m := range b.Appended() {
		if got := m.Property(codec.PropDispatch); got != "%LMQ%t%long%" {
			t.Errorf("light queues %q", got)
		}
		if m.Property(codec.PropTopic) != "t/long" || m.After != "" {
			t.Errorf("properties %v", m.Properties())
		}
	}
	if n := s.stats.LMQLeftOut.Load(); n != 6 {
		t.Errorf("%d light queues left out, want 6", n)
	}
}
