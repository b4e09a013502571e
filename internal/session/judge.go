package session

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Options.Judge is asked when the rules allow something, unless the login alone has decided: at each PUBLISH and SUBSCRIBE, and at CONNECT about the will and the stored
// subscriptions. Its yes to a topic filter is one to all that comes through that subscription, so
// deliveries wait for nobody (but see readcheck.go). judgeAgain asks again from time to time.
//
// Whoever asks is the goroutine that reads the connection: other clients do not wait, and the client's own messages stay in order.

// judged is what a client needs to be asked about.
type judged struct {
	who    auth.Request
	ctx    context.Context // ends with the connection
	stop   context.CancelFunc
	again  time.Time   // when judgeAgain asks; that goroutine's once the client is live
	noWill atomic.Bool // its will is refused since

	reads readChecks // Client.mu guards it

	askedAtConnect []auth.Question // the questions that judgeStored has had answered

	// The last message that was allowed, and until when one as it is too; the reading goroutine's.
	topic  string
	qos    byte
	retain bool
	until  time.Time
}

// judgesAtOnce is how many topic filters of a client are asked about at a time, and how many clients by judgeAgain.
const judgesAtOnce = 8

// beginJudged follows the login.
func (c *Client) beginJudged(tags string) {
	if c.m.opts.Judge == nil {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	c.judged = &judged{ctx: ctx, stop: stop, again: time.Now().Add(c.m.opts.JudgeAgain), who: *c.authRequest(c.principal, c.principal != "")}
	c.judged.who.Tags = tags
}

// judgeName is what the log calls the Judge.
func (m *Manager) judgeName() string {
	if m.opts.Judge == nil {
		return ""
	}
	return m.opts.Judge.Name()
}

// ask has the Judge answer q.
func (c *Client) ask(ctx context.Context, q *auth.Question) (allowed bool, until time.Time, err error) {
	q.Client = &c.judged.who
	o, err := c.m.opts.Judge.Judge(ctx, q)
	if o.Silent {
		o.Allowed = c.may.Load().Refusing(nil, "") != nil // there are rules, and they have allowed it
	}
	return o.Allowed && err == nil, o.Until, err
}

// judgePublish asks about a message, and answers it if it is not taken.
func (c *Client) judgePublish(p *mqtt.Publish, name string) (taken bool, err error) {
	j := c.judged
	if name == j.topic && p.QoS == j.qos && p.Retain == j.retain && time.Now().Before(j.until) || c.may.Load().MayPublish(name).Own {
		return true, nil
	}
	c.conn.Waits()
	allowed, until, err := c.ask(j.ctx, &auth.Question{Action: acl.Publish, Topic: name, QoS: p.QoS, Retain: p.Retain})
	switch {
	case allowed:
		j.topic, j.qos, j.retain, j.until = name, p.QoS, p.Retain, until
		return true, nil
	case !c.live.Load():
		return false, nil
	case err == nil:
		return false, c.deny(p, name, acl.Decision{Where: c.m.judgeName()})
	}
	c.m.stats.Rejected[RejectedFailed].Add(1)
	e := awayFault(mqtt.ImplementationSpecific, err)
	e.Facts = append(e.Facts, "topic", name)
	c.report(publishRefused, e)
	return false, c.answerPublish(p, e.Code) // below MQTT 5 the connection ends: the client must not take the message for delivered
}

// awayFault says that the Judge has not answered.
func awayFault(code mqtt.ReasonCode, err error) *mqtt.Error {
	return &mqtt.Error{Code: code, Reason: judgeAway, Facts: []any{"err", err, "hint", "bring it back, or correct httpAclUrl"}}
}

// judgeWill asks about the will of a CONNECT. Not nil: it is refused.
func (c *Client) judgeWill(w *mqtt.Will) *mqtt.Error {
	allowed, _, err := c.ask(c.judged.ctx, &auth.Question{Action: acl.Publish, Topic: string(w.Topic), QoS: w.QoS, Retain: w.Retain})
	switch {
	case allowed:
		return nil
	case err != nil:
		return awayFault(mqtt.ServerUnavailable, err)
	}
	return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: mayNotWill, Facts: []any{"topic", string(w.Topic), "rule", c.m.judgeName()}}
}

// judgeSubscribe asks about the subscriptions that a SUBSCRIBE begins, and takes those out of subs that are refused.
func (c *Client) judgeSubscribe(subs []*subscription, codes []mqtt.ReasonCode) {
	asked := make([]auth.Question, len(subs))
	for i, s := range subs {
		if s != nil {
			asked[i] = c.questionAbout(s)
		}
	}
	c.conn.Waits()
	refused, err := c.askAll(asked)
	if err != nil {
		c.report(subscribeFailed, awayFault(mqtt.ImplementationSpecific, err))
	}
	for i, s := range subs {
		switch {
		case s == nil:
		case err != nil:
			subs[i], codes[i] = nil, mqtt.ImplementationSpecific
		case refused[i]:
			subs[i], codes[i] = nil, mqtt.NotAuthorized
			c.reportUnreadable(s.Filter)
		}
	}
	if err == nil {
		c.settle(asked, refused, false)
	}
}

func (c *Client) reportUnreadable(filter string) {
	c.report(subscribeFailed, &mqtt.Error{Code: mqtt.NotAuthorized, Reason: mayNotRead, Facts: []any{"filter", filter, "rule", c.m.judgeName()}})
}

// questionAbout is whether the client may read what comes through s; without a topic: nobody need be asked.
func (c *Client) questionAbout(s *subscription) auth.Question {
	filter := s.Filter
	if s.p2p() {
		filter = c.p2pFilters()[0]
	}
	if d, _ := c.may.Load().Refusing(nil, "").MaySubscribe(filter); d.Own || !d.Allowed {
		return auth.Question{}
	}
	return auth.Question{Action: acl.Read, Topic: filter, QoS: s.QoS}
}

// askAll has several questions answered. The first error ends it.
func (c *Client) askAll(asked []auth.Question) (refused []bool, err error) {
	ctx, stop := context.WithCancel(c.judged.ctx)
	defer stop()
	refused = make([]bool, len(asked))
	var all sync.WaitGroup
	var once sync.Once
	slots := make(chan struct{}, judgesAtOnce)
	for i := range asked {
		if asked[i].Topic == "" {
			continue
		}
		slots <- struct{}{}
		all.Go(func() {
			allowed, _, fault := c.ask(ctx, &asked[i])
			refused[i] = !allowed
			if fault != nil {
				once.Do(func() { err = fault; stop() })
			}
			<-slots
		})
	}
	all.Wait()
	return refused, err
}

// settle has the answers count for subscriptions that the client has. whole: they are about all of them.
func (c *Client) settle(asked []auth.Question, refused []bool, whole bool) {
	c.mu.Lock()
	may := c.may.Load()
	before := may.Refused()
	var now []string
	if !whole {
		now = slices.Clone(before)
	}
	for i := range asked {
		about := []string{asked[i].Topic}
		if both := c.p2pFilters(); about[0] == both[0] {
			about = both
		}
		now = slices.DeleteFunc(now, func(filter string) bool { return slices.Contains(about, filter) })
		if refused[i] && (whole || c.hasFilterLocked(about[0])) {
			now = append(now, about...)
		}
	}
	slices.Sort(now)
	if next := may.Refusing(now, c.m.judgeName()); next != may {
		c.permitLocked(next)
	}
	c.mu.Unlock()
	for _, filter := range now {
		if !slices.Contains(before, filter) {
			c.reportUnreadable(filter)
		}
	}
}

// hasFilterLocked reports whether a subscription has this filter.
func (c *Client) hasFilterLocked(filter string) bool {
	for _, s := range c.subs {
		if s.Filter == filter {
			return true
		}
	}
	return false
}

// judgeStored asks about the subscriptions of a session that is resumed, and what is addressed to the client. old is nil for a session that begins. Not nil: CONNECT is refused.
func (c *Client) judgeStored(old *store.Session) *mqtt.Error {
	if c.judged == nil {
		return nil
	}
	var asked []auth.Question
	if old != nil {
		for i := range old.Subscriptions {
			if s := subscriptionOf(&old.Subscriptions[i]); !s.p2p() {
				asked = append(asked, c.questionAbout(s))
			}
		}
	}
	if c.addressed() {
		s := &subscription{}
		s.Filter, s.QoS = store.P2P, 2
		asked = append(asked, c.questionAbout(s))
	}
	if slices.Equal(asked, c.judged.askedAtConnect) {
		return nil
	}
	answered := slices.Clone(asked) // askAll changes the questions
	refused, err := c.askAll(asked)
	if err != nil {
		return awayFault(mqtt.ServerUnavailable, err)
	}
	c.judged.askedAtConnect = answered
	c.settle(asked, refused, true)
	return nil
}
