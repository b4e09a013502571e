package limit

import (
	"cmp"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Pool is a connection limit that all users share. The server enforces it when it accepts a socket,
// and Connections.Join divides it among the users once they are known.
type Pool struct {
	Limit  int
	Key    string // the setting behind Limit
	Parent *Pool  // a wider limit that also applies, or nil

	usage fair.Usage
}

// Largest returns the user that has the most connections.
func (p *Pool) Largest() fair.Holder { return p.usage.Largest("the connections") }

// within reports whether a connection in p also counts in the other pool.
func (p *Pool) within(other *Pool) bool { return p != nil && (p == other || p.Parent.within(other)) }

// Join counts a connection in its pools until Release is called. old is the connection of the same
// user that it is about to take over, and is zero if there is none. Joining before the takeover
// keeps the user's other clients from filling the gap between the two.
func (g *Connections) Join(c, old Client) *mqtt.Error {
	g.mu.Lock()
	defer g.mu.Unlock()
	for p := c.Pool; p != nil && g.Shares.IsOn(); p = p.Parent {
		if old.Pool.within(p) && old.Slot.joined {
			continue
		}
		if err := p.usage.Check(c.User, 1, int64(p.Limit)-p.usage.Total()); err != nil {
			e := &mqtt.Error{Code: mqtt.ServerBusy, Reason: "too many connections", LogFields: []any{"limit", p.Limit, "key", p.Key}}
			return Explain(e, p.Largest(), err, "raise "+p.Key)
		}
	}

	c.Slot.joined = true
	c.Pool.add(c.User, 1)
	return nil
}

func (p *Pool) add(user string, n int64) {
	for ; p != nil; p = p.Parent {
		p.usage.Add(user, n)
	}
}

// Explain completes the refusal of a shared resource with its largest holder and a hint. The given
// hint, which may be empty, is for the case that the holder comes without a remedy. The cause may
// be nil. If it is the user's share, e also says so.
func Explain(e *mqtt.Error, largest fair.Holder, cause error, hint string) *mqtt.Error {
	if largest.Percent > 0 || largest.Cause != "" {
		e.LogFields = append(e.LogFields, "holder", largest)
	}
	hint = cmp.Or(largest.Remedy, hint)

	// The user may be a back end or a whole fleet, so its share alone is no reason to suspect it.
	if errors.Is(cause, fair.ErrShare) {
		e.Reason += " for this user"
		hint += "; isolateUsers gives one user at most 80%"
		if largest.Cause == "" {
			hint += ", and if a faulty device has taken that, fix the device instead"
		}
	}
	if hint != "" {
		e.LogFields = append(e.LogFields, "hint", hint)
	}
	return e
}
