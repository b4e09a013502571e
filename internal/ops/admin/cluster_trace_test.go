package admin

import (
	"testing"
	"time"
)

// The clock of the publisher's node is ahead. Messages without a position must stay apart.
func TestJoinedTraceBeginsWithThePublisher(t *testing.T) {
	traced := func(node, kind string, second int64) (a answer[nodeTraces]) {
		a.node.Name = node
		a.value.Messages = []FollowedMessage{
			{Place: "offset 1", Steps: []FollowedStep{{Kind: kind, Time: time.Unix(second, 0)}}},
			{Steps: []FollowedStep{{Kind: "refused"}}},
		}
		return a
	}
	got := joinTracedMessages([]answer[nodeTraces]{traced("b", "sent", 1), traced("a", "stored", 60)})
	if len(got) != 3 || len(got[0].Steps) != 2 || got[0].Steps[0].NodeName != "a" {
		t.Errorf("got %+v", got)
	}
}
