//go:build !race || bulk

package retire_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const codeBrokerConfig, codeBrokerRuntime, codeMaxOffset, codeTopicConfig = 26, 28, 30, 351

// holdTimers makes the brokers report pending timer messages, with the given response code.
func (w *world) holdTimers(pending int, code int32) {
	w.On(func(_ *broker, r *remotingtest.Request) bool {
		switch {
		case r.Code == codeMaxOffset && r.Fields["topic"] == "rmq_sys_wheel_timer":
			r.Reply(0, "", map[string]string{"offset": "5"}, nil)
		case r.Code == codeBrokerConfig:
			r.Reply(0, "", nil, nil)
		case r.Code == codeBrokerRuntime:
			remark := "User:u has no permission to access Cluster:c from 127.0.0.1, no matched policies."
			r.Reply(code, remark, nil, fmt.Appendf(nil, `{"table":{"timerOffsetBehind":"0","timerCongestNum":"%d"}}`, pending))
		default:
			return false
		}
		return true
	})
}

func TestScheduledMessagesKeepTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		n := w.start()
		w.SetDrained("b", true)
		for code, want := range map[int32]string{
			remoting.CodeSuccess:      "b holds timer messages (2)",
			remoting.CodeNoPermission: "cannot tell whether b holds timer messages",
			remoting.CodeNotSupported: "cannot tell whether b holds timer messages",
		} {
			w.holdTimers(2, code)
			status := w.reach(n, "b", "a", retire.Waiting)
			if !strings.HasPrefix(status.Detail, want) || !strings.Contains(status.Hint, "--ignore-scheduled") {
				t.Errorf("got %+v, want %q", status, want)
			}
			if strings.Contains(status.Hint, "-r 'Cluster:*' -a Get") != (code == remoting.CodeNoPermission) {
				t.Errorf("code %d got the hint %q", code, status.Hint)
			}
			status, err := n.Retire(t.Context(), retire.Request{Broker: "b", IgnoreScheduled: true})
			if err != nil || status.State != retire.Safe || !strings.Contains(status.Detail, "except") {
				t.Errorf("after following the hint: %+v, %v", status, err)
			}
		}

		w.holdTimers(0, remoting.CodeSystemBusy)
		if status, err := n.Retire(t.Context(), retire.Request{Broker: "b"}); err == nil {
			t.Errorf("a busy broker: %+v", status)
		}
		w.holdTimers(0, remoting.CodeSuccess)
		w.reach(n, "b", "", retire.Safe)
	})
}

func TestTopicKeepsItsAttributes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const attributes = "+message.type=FIFO,+reserve.time=96"
		w := newWorld(t, "b")
		n := w.start()
		testutil.Must(t, n.subscribe("pump", "t/#"))
		w.Add("c")
		created := make(chan map[string]string, 1)
		retireWithout := func(denied int32) error {
			w.On(func(b *broker, r *remotingtest.Request) bool {
				switch {
				case r.Fields["topic"] != "t":
				case r.Code == denied:
					r.Reply(remoting.CodeNoPermission, "denied", nil, nil)
					return true
				case r.Code == codeTopicConfig && b.Name == "b":
					r.Reply(0, "", nil, []byte(`{"order":true,"attributes":{"reserve.time":"96","message.type":"FIFO"}}`))
					return true
				case r.Code == testkit.CodeCreateTopic:
					created <- r.Fields
				}
				return false
			})
			_, err := n.Retire(t.Context(), retire.Request{Broker: "b", To: "c"})
			return err
		}

		for denied, want := range map[int32]string{
			codeTopicConfig:         "-t t -r 1 -w 1 -a +message.type=TYPE_ON_b",
			testkit.CodeCreateTopic: "-t t -r 1 -w 1 -a " + attributes + " -o true",
		} {
			if err := retireWithout(denied); err == nil || !strings.HasSuffix(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		testutil.Must(t, retireWithout(0))
		if got := testutil.Receive(t, created); got["attributes"] != attributes || got["order"] != "true" {
			t.Errorf("the topic was created with %v", got)
		}
	})
}
