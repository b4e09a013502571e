package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// ending is the end of one of a client's connections.
type ending struct {
	Time      time.Time `json:"time"`
	Address   string    `json:"address"`
	TakenOver bool      `json:"takenOver,omitempty"`

	node NodeRef
}

// recentEndings returns the client's endings on all nodes within takeoverWindow, newest first.
func (e *explainer) recentEndings() (all []ending) {
	for _, ev := range e.a.opts.History.events.list(EventQuery{Client: e.id, Limit: lookBackEvents}).Events {
		takenOver := ev.ReasonCode == mqtt.SessionTakenOver
		if (takenOver || ev.What == disconnected) && e.now.Sub(ev.Time) < takeoverWindow {
			all = append(all, ending{ev.Time, ev.Address, takenOver, e.self})
		}
	}
	for _, other := range e.question.Others {
		for _, end := range other.Endings {
			end.node = other.Node
			all = append(all, end)
		}
	}
	slices.SortStableFunc(all, func(a, b ending) int { return b.Time.Compare(a.Time) })
	return all
}

// checkTakeovers checks whether another client with the same ID keeps taking over the session.
func (e *explainer) checkTakeovers() bool {
	taken := slices.DeleteFunc(e.recentEndings(), func(end ending) bool { return !end.TakenOver })
	if len(taken) < takeoverThreshold || e.a.opts.Sessions.IsDiskSlow() {
		return true
	}

	last := taken[0]
	from := last.Address + onNode(last.node)
	i := slices.IndexFunc(taken, func(end ending) bool { return host(end.Address) != host(last.Address) })
	if i < 0 {
		i = slices.IndexFunc(taken, func(end ending) bool { return end.node != last.node })
	}
	if i >= 0 {
		from += " and " + taken[i].Address + onNode(taken[i].node)
	}
	return e.stop(fmt.Sprintf("the session was taken over %s times within a minute (from %s)", e.atLeast(len(taken)), from),
		duplicateIDRemedy)
}

func host(address string) string { return address[:max(strings.LastIndexByte(address, ':'), 0)] }

// checkFlapping checks whether the client keeps reconnecting.
func (e *explainer) checkFlapping() bool {
	s, flapping := e.a.opts.History.flapping.of(e.id, e.now)
	if !flapping && len(e.question.Others) > 0 {
		// Behind a load balancer, each node sees only some of the connections.
		s = latestStreak(e.recentEndings())
		flapping = s.isFlapping(e.now)
	}
	return !flapping || e.stop(fmt.Sprintf("the client keeps reconnecting: %s%s", s, e.lastDisconnect()), s.remedy())
}

// latestStreak returns the streak that includes the first of the endings, which are newest first.
func latestStreak(endings []ending) (s streak) {
	for _, end := range endings {
		at := end.Time.UnixMilli()
		if s.connects > 0 && apart(s.first, at) > flappingGap {
			break
		}
		s.first, s.last = at, max(s.last, at)
		s.connects++
		if end.TakenOver {
			s.takeovers++
		}
	}
	return s
}
