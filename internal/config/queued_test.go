package config

import (
	"slices"
	"strings"
	"testing"
)

func TestQueueQos0(t *testing.T) {
	signs := func(more ...string) []string { return append([]string{"username=u", "secretKey=a-key"}, more...) }
	for _, tt := range []struct{ set, want []string }{
		{nil, nil},
		{signs(), nil},
		{onRocketMQ(), nil},
		{onRocketMQ(signs()...), []string{"#"}},
		{onRocketMQ(signs("queueQos0=none")...), nil},
		{onRocketMQ(signs("queueQos0=a/#")...), []string{"a/#"}},
		{[]string{"queueQos0=a/#; living room/+,b"}, []string{"a/#", "living room/+", "b"}},
	} {
		if c, _ := mustLoad(t, Options{Set: tt.set}); !slices.Equal(c.Sessions.QueueQoS0, tt.want) {
			t.Errorf("%q: the filters are %q, want %q", tt.set, c.Sessions.QueueQoS0, tt.want)
		}
	}

	// None of these would queue what its author expects.
	for _, value := range []string{"a/#/b", "$share/g/a", "$queue/a", "true", "false", "a;none"} {
		if _, _, err := Load(Options{Set: []string{"queueQos0=" + value}}); err == nil || !strings.Contains(err.Error(), "topic filters") {
			t.Errorf("%s: the error is %v", value, err)
		}
	}
}
