package sessions

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
)

func TestWhichClockIsWrong(t *testing.T) {
	at := func(seconds int) time.Time { return time.Unix(int64(1e9+seconds), 0) }
	for _, c := range []struct {
		name           string
		system, inUse  int // the error of each clock, in seconds
		brokers, nodes []int
		isWrong        bool
		uses           int
	}{
		{"a minute is tolerated", 60, 0, []int{0}, []int{0}, false, 60},
		{"more is not", 61, 61, []int{0}, []int{0}, true, 0},
		{"behind", -61, -61, []int{0}, []int{0}, true, 0},
		{"a step keeps the earlier time", 900, 2, []int{0}, []int{0}, true, 2},
		{"a step to the right time", 0, 900, []int{0}, nil, false, 0},
		{"one broker agrees", 900, 900, []int{0, 900}, []int{0, 0}, false, 900},
		{"the only node starts", 900, 900, []int{0}, nil, false, 900},
		{"the only node steps", 900, 0, []int{0}, nil, false, 0},
		{"the broker is wrong", 0, 0, []int{900}, []int{0}, false, 0},
		{"the broker and a minority are wrong", 0, 900, []int{900}, []int{0, 900}, false, 0},
		{"a tie", 900, 900, []int{0}, []int{900, 0, 0}, true, 0},
		{"no two agree", 900, 900, []int{0}, []int{-900}, false, 900},
	} {
		others := sessionlog.Clocks{Nodes: map[uint64]time.Time{}, Current: true}
		for _, seconds := range c.brokers {
			others.Brokers = append(others.Brokers, at(seconds))
		}
		for i, seconds := range c.nodes {
			others.Nodes[uint64(i)] = at(seconds)
		}

		j := clockJudge{votingTime: 3 * time.Second}
		j.step(at(c.system), at(c.inUse), others, at(0))
		if j.witnesses != nil {
			t.Errorf("%s: the judge did not wait for all votes", c.name)
		}
		uses := j.step(at(c.system), at(c.inUse), others, at(3))
		if isWrong := j.witnesses != nil; isWrong != c.isWrong || !uses.Equal(at(c.uses)) {
			t.Errorf("%s: got wrong=%v and an error of %v, want %v and %d s", c.name, isWrong, uses.Sub(at(0)), c.isWrong, c.uses)
		}
	}
}

func TestWhatEndsAWrongClock(t *testing.T) {
	now := time.Unix(1e9, 0)
	current := sessionlog.Clocks{Brokers: []time.Time{now}, Nodes: map[uint64]time.Time{1: now}, Current: true}
	overheard := sessionlog.Clocks{Brokers: current.Brokers, Nodes: current.Nodes}

	var j clockJudge
	for _, c := range []struct {
		name             string
		ahead            time.Duration
		others           sessionlog.Clocks
		isWrong, decides bool
	}{
		{"readings that may be delayed prove nothing", time.Hour, overheard, false, false},
		{"the clock passes the limit", 61 * time.Second, current, true, true},
		{"it stays near the limit", 59 * time.Second, overheard, true, false},
		{"it is corrected", 0, overheard, false, false},
		{"it steps", time.Hour, current, true, true},
		{"nobody answers", time.Hour, sessionlog.Clocks{}, false, false},
	} {
		decides := !j.step(now.Add(c.ahead), now, c.others, now).IsZero()
		if isWrong := j.witnesses != nil; isWrong != c.isWrong || decides != c.decides {
			t.Errorf("%s: got wrong=%v and a decision=%v", c.name, isWrong, decides)
		}
	}
}
