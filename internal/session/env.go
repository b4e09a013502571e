package session

import (
	"cmp"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/session/pool"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/session/sys"
	"github.com/rocketmqtt/rocketmqtt/internal/session/will"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// env is the part of a Manager that the parts of its clients share. It knows no Client.
type env struct {
	opts        Options
	stats       Stats
	log         *throttle.Logger
	groups      *share.Groups
	work        *pool.Pool
	wills       *will.Publisher
	connections limit.Connections
	sys         sys.Values
	payloads    payloadBudget
	rules       atomic.Pointer[acl.Rules] // see Manager.SetRules
	heldQoS0    atomic.Int64              // bytes of QoS 0 messages held for all clients; see order.go
	stop        chan struct{}             // closed by Manager.Close
}

// settleRetain takes RETAIN from msg when it cannot be retained, and says why: those who are subscribed shall get it.
func (e *env) settleRetain(msg *store.Message) error {
	if !msg.Retain {
		return nil
	}
	err := e.opts.Store.RoomToRetain(msg)
	if err != nil {
		e.stats.Dropped[DropRetained].Add(1)
		msg.Retain = false
	}
	return err
}

// append appends msg and waits until it is durable, or this process stops.
func (e *env) append(msg *store.Message) error {
	w := waiter{make(chan error, 1)}
	e.opts.Store.Append(msg, w, 0)
	select {
	case err := <-w.err:
		return err
	case <-e.stop:
		return will.ErrStopping
	}
}

func (e *env) now() int64 { return e.opts.Now().UnixMilli() }

// change appends to the changelog and waits until it is durable.
func (e *env) change(ch *store.Change) error {
	w := waiter{make(chan error, 1)}
	e.opts.Store.Change(ch, w, 0)
	return <-w.err
}

type waiter struct{ err chan error }

func (w waiter) Appended(_ uint64, _ store.Position, err error) { w.err <- err }

// printable reports whether name is a topic that every client bears, or nobody asks for that.
func (e *env) printable(name string) bool {
	return e.opts.ControlCharacters || topic.Printable(name)
}

// mayPublish reports whether clients may publish to name, in a will too.
func (e *env) mayPublish(name string) bool { return Publishable(name, e.opts.Reserved) }

// checkTopic says why nobody may publish p to name; nil: it is a topic of clients. checked is a name that was found to be one.
func (e *env) checkTopic(p *mqtt.Publish, name, checked string) *mqtt.Error {
	if p.ResponseTopic != nil && !e.printable(string(p.ResponseTopic)) || name != checked && !e.printable(name) {
		return &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: unprintable, Facts: []any{"topic", name, "key", "allowControlCharacters"}}
	}
	if name != checked && !e.mayPublish(name) {
		return &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: reservedTopic, Facts: []any{"topic", name}}
	}
	return nil
}

// judgeName is what the log calls the Judge.
func (e *env) judgeName() string {
	if e.opts.Judge == nil {
		return ""
	}
	return e.opts.Judge.Name()
}

// stillWill reports whether the will of a client may be published now that it is due. What its login allowed at CONNECT holds.
func (e *env) stillWill(client, principal string, w *store.Will) bool {
	if w.Granted {
		return true
	}
	d := e.rules.Load().For(client, principal, nil).MayPublish(w.Topic)
	if !d.Allowed {
		e.stats.Rejected[RejectedRight].Add(1)
		e.log.Warn("a will is not published: its client may not publish there any more", "client", client, "user", principal, "topic", w.Topic, "rule", placeOf(d))
	}
	return d.Allowed
}

// placeOf is where a rule stands, for the log.
func placeOf(d acl.Decision) string { return cmp.Or(d.Where, "none matches") }
