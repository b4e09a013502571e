package remoting

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// The remarks are taken from the source code of RocketMQ 4.9.7 to 5.5.0.
func TestOutcomes(t *testing.T) {
	for _, test := range []struct {
		code   int32
		remark string
		want   SendOutcome
	}{
		{2, "[TIMEOUT_CLEAN_QUEUE]broker busy, start flow control for a while, period in queue: 202ms, size of queue: 9", Busy},
		{2, "[PCBUSY_CLEAN_QUEUE]broker busy, start flow control for a while, period in queue: 202ms, size of queue: 9", Busy},
		{2, "[REJECTREQUEST]system busy, start flow control for a while", Busy},
		{2, "[OVERLOAD]system busy, start flow control for a while", Busy},
		{2, "[PC_SYNCHRONIZED]broker busy, start flow control for a while", MaybeAppended},
		{1, "[PC_SYNCHRONIZED]broker busy, start flow control for a while", MaybeAppended},
		{
			14, "service not available now. It may be caused by one of the following reasons: the broker's disk is full [CL:  0.95]",
			Unavailable,
		},
		{215, "", Busy},
		{1500, "please go away", Unavailable},
		{1, "create mapped file failed, server is busy or broken.", Unavailable},
		{1, "broker unable to service, until 2026-01-01 00:00:00,000", Unavailable},
		{1, "in-sync replicas not enough", MaybeAppended},
		{1, "UNKNOWN_ERROR", MaybeAppended},
		{1, "UNKNOWN_ERROR DEFAULT", MaybeAppended},
		{1, "store putMessage return null", MaybeAppended},
		{
			1, "java.lang.NullPointerException, " +
				"org.apache.rocketmq.broker.processor.SendMessageProcessor.sendMessage(SendMessageProcessor.java:1)", Unexplained,
		},
		{1, "", Unexplained},
		{
			1, "org.apache.rocketmq.acl.common.AclException: No default permission for t, " +
				"org.apache.rocketmq.acl.plain.PlainPermissionManager.validate", Forbidden,
		},
		{1, "request queueId[9] is illegal, TopicConfig [topicName=t, readQueueNums=4] Producer: 127.0.0.1:1", NoQueue},
		{29, "request queueId[9] is illegal, TopicConfig [topicName=t, readQueueNums=4] Producer: 127.0.0.1:1", NoQueue},
		{501, "t-3 does not exit in request process of current broker broker-a", NoQueue},
		{17, "topic[t] not exist, apply first please!", NoQueue},
		{16, "the broker[127.0.0.1] sending message is forbidden", Forbidden},
		{
			13, "the message is illegal, maybe msg body or properties length not matched. " +
				"msg body length limit 4194304B, msg properties length limit 32KB.", TooLarge,
		},
		{13, "Required message key is missing", MessageRefused},
		{
			1, "java.lang.RuntimeException: message body size exceeded, " +
				"org.apache.rocketmq.store.MessageExtEncoder.encode(MessageExtEncoder.java:1)", TooLarge,
		},
		{
			1, "java.lang.RuntimeException: message size exceeded, org.apache.rocketmq.store.dledger.DLedgerCommitLog$" +
				"MessageSerializer.serialize", TooLarge,
		},
		{3, " request type 320 not supported", MessageRefused},
		{2017, "[LMQ_CONSUME_QUEUE_NUM_EXCEEDED]lmq consume queue num exceeded.", LMQQuotaExceeded},
		{
			1, "[LMQ_CONSUME_QUEUE_NUM_EXCEEDED]broker config enableLmq and enableMultiDispatch, " +
				"lmq consumeQueue num exceed maxLmqConsumeQueueNum", LMQQuotaExceeded,
		},
		{9999, "from a future version", Unexplained},
	} {
		err := &ResponseError{Code: test.code, Remark: test.remark}
		if got := err.Outcome(); got != test.want {
			t.Errorf("%v: outcome %d, want %d", err, got, test.want)
		}
		if want := test.want == Busy || test.want == Unavailable; err.Retriable() != want {
			t.Errorf("%v: retriable %v", err, !want)
		}
	}
}

func TestErrorsAreDistinguishable(t *testing.T) {
	err := fmt.Errorf("wrapped: %w", notSent("a:1", fmt.Errorf("%w: 4096", ErrFull)))
	var e *Error
	if !errors.Is(err, ErrNotSent) || !errors.Is(err, ErrFull) || errors.Is(err, ErrUnknown) || !errors.As(err, &e) || e.Addr != "a:1" {
		t.Errorf("%v", err)
	}
}

func TestOptions(t *testing.T) {
	for name, o := range map[string]Options{
		"no port":       {Namesrv: []string{"localhost"}},
		"negative":      {MaxPending: -1},
		"large frame":   {MaxFrame: maxMaxFrame + 1},
		"queue < frame": {MaxFrame: 1000, MaxQueued: 999},
		"no secret":     {Credentials: Credentials{AccessKey: "a"}},
		"timeout":       {DialTimeout: -time.Second},
		"backoff":       {BackoffMin: time.Minute, BackoffMax: time.Second},
	} {
		if _, err := New(o); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
