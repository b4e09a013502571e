package session

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func TestWillFollowsItsListener(t *testing.T) {
	all := newPolicies(&Options{Listeners: map[string]*Listener{
		"a": {Rules: rulesOf(t, "topic a", "topic both")}, "b": {Rules: rulesOf(t, "topic b", "topic both")},
	}})
	const removed = 1
	for _, tt := range []struct {
		listener uint32
		topic    string
		want     bool
	}{
		{all["a"].tag, "a", true},
		{all["a"].tag, "b", false},
		{all["b"].tag, "b", true},
		{removed, "a", false},
		{removed, "both", true},
		{0, "other", true}, // a predefined listener, which has the global rules
	} {
		if d := all.mayPublishWill("c", "", &store.Will{Topic: tt.topic, Listener: tt.listener}); d.Allowed != tt.want {
			t.Errorf("%+v: %+v", tt, d)
		}
	}
}
