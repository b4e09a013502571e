package remoting

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
)

// scheduleBroker is a broker of which one queue has the offsets 2 to 4.
type scheduleBroker struct {
	queue           string // "topic/ID"
	config, runtime string
	checked         string // the offset of the transaction check, if it has one
	denied          int32  // a request code
}

func (b *scheduleBroker) handle(r *remotingtest.Request) {
	replyOffset := func(offset int) {
		if r.Fields["topic"]+"/"+r.Fields["queueId"] != b.queue {
			offset = 0
		}
		r.Reply(0, "", map[string]string{"offset": strconv.Itoa(offset)}, nil)
	}
	switch {
	case r.Code == b.denied:
		r.Reply(CodeNoPermission, "denied", nil, nil)
	case r.Code == codeMinOffset:
		replyOffset(2)
	case r.Code == codeMaxOffset:
		replyOffset(5)
	case r.Code == codeBrokerConfig:
		r.Reply(0, "", nil, []byte(b.config))
	case r.Code == codeBrokerRuntime:
		r.Reply(0, "", nil, []byte(`{"table":{`+b.runtime+`}}`))
	case r.Code == codeQueryOffset && r.Fields["consumerGroup"] == "CID_RMQ_SYS_TRANS" && b.checked != "":
		r.Reply(0, "", map[string]string{"offset": b.checked}, nil)
	default:
		r.Reply(CodeQueryNotFound, "not found", nil, nil)
	}
}

func describeScheduled(all []Scheduled) string {
	var parts []string
	for _, s := range all {
		if s.Err != nil {
			parts = append(parts, "unknown "+s.Kind)
		} else {
			parts = append(parts, fmt.Sprint(s.Count, " ", s.Kind))
		}
	}
	return strings.Join(parts, ", ")
}

func TestScheduledMessages(t *testing.T) {
	const timer, half, level3 = "rmq_sys_wheel_timer/0", "RMQ_SYS_TRANS_HALF_TOPIC/0", "SCHEDULE_TOPIC_XXXX/2"
	const timers, halves, delayed = " timer messages", " half messages of transactions", " messages with a delay level"
	wheel := func(behind, held int) string {
		return fmt.Sprintf(`"timerOffsetBehind":"%d","timerCongestNum":"%d"`, behind, held)
	}
	for _, c := range []struct {
		broker scheduleBroker
		want   string
	}{
		{scheduleBroker{denied: codeBrokerRuntime}, ""},
		{scheduleBroker{denied: codeBrokerConfig}, ""},
		{scheduleBroker{denied: codeMaxOffset}, "unknown" + halves + ", unknown" + timers + ", unknown" + delayed},

		{scheduleBroker{queue: timer, runtime: wheel(0, 0)}, ""},
		{scheduleBroker{queue: timer, runtime: wheel(1, 2)}, "3" + timers},
		{scheduleBroker{queue: timer, runtime: wheel(1, -1)}, "unknown" + timers},
		{scheduleBroker{queue: timer, runtime: wheel(0, 0), config: "timerRocksDBEnable=true"}, "unknown" + timers},
		{scheduleBroker{queue: timer, runtime: wheel(0, 0), config: "timerWheelEnable=false"}, "unknown" + timers},
		{scheduleBroker{queue: timer, runtime: wheel(0, 0), denied: codeBrokerConfig}, "unknown" + timers},
		{scheduleBroker{queue: timer}, "unknown" + timers},

		{scheduleBroker{queue: level3, runtime: `"scheduleMessageOffset_3":"5,5"`}, ""},
		{scheduleBroker{queue: level3, runtime: `"scheduleMessageOffset_3":"4,5"`}, "1" + delayed},
		{scheduleBroker{queue: level3}, "3" + delayed},
		{scheduleBroker{queue: level3, denied: codeBrokerRuntime}, "unknown" + delayed},
		{scheduleBroker{queue: "SCHEDULE_TOPIC_XXXX/69", config: "messageDelayLevel=" + strings.Repeat("1h ", 70)}, "3" + delayed},

		{scheduleBroker{queue: half, checked: "5"}, ""},
		{scheduleBroker{queue: half, checked: "4"}, "1" + halves},
		{scheduleBroker{queue: half}, "3" + halves},
		{scheduleBroker{queue: half, denied: codeQueryOffset}, "unknown" + halves},
		{scheduleBroker{queue: "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC/0"}, "unknown" + halves},
	} {
		addr := remotingtest.Start(t, c.broker.handle).Addr()
		// With the namespace in their names, all queues would look empty.
		got := client(t, Options{Namespace: "ns"}).ScheduledMessages(t.Context(), addr)
		if describeScheduled(got) != c.want {
			t.Errorf("%+v: got %v, want %q", c.broker, got, c.want)
		}
	}
}
