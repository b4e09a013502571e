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

	reads readChecks // link.mu guards it

	askedAtConnect []auth.Question // the questions that judgeStored has had answered

}

// judgesAtOnce is how many topic filters of a client are asked about at a time, and how many clients by judgeAgain.
const judgesAtOnce = 8

// beginJudged follows the login.
func (az *authorizer) beginJudged(tags string) {
	if az.env.opts.Judge == nil {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	az.judged = &judged{ctx: ctx, stop: stop, again: az.env.opts.Now().Add(az.env.opts.JudgeAgain), who: *az.authRequest(az.principal, az.principal != "")}
	az.judged.who.Tags = tags
}

// ask has the Judge answer q.
func (az *authorizer) ask(ctx context.Context, q *auth.Question) (allowed bool, until time.Time, err error) {
	q.Client = &az.judged.who
	o, err := az.env.opts.Judge.Judge(ctx, q)
	if o.Silent {
		o.Allowed = az.may.Load().Refusing(nil, "") != nil // there are rules, and they have allowed it
	}
	return o.Allowed && err == nil, o.Until, err
}

// awayFault says that the Judge has not answered.
func awayFault(code mqtt.ReasonCode, err error) *mqtt.Error {
	return &mqtt.Error{Code: code, Reason: judgeAway, Facts: []any{"err", err, "hint", "bring it back, or correct httpAclUrl"}}
}

// judgeWill asks about the will of a CONNECT. Not nil: it is refused.
func (az *authorizer) judgeWill(w *mqtt.Will) *mqtt.Error {
	allowed, _, err := az.ask(az.judged.ctx, &auth.Question{Action: acl.Publish, Topic: string(w.Topic), QoS: w.QoS, Retain: w.Retain})
	switch {
	case allowed:
		return nil
	case err != nil:
		return awayFault(mqtt.ServerUnavailable, err)
	}
	return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: mayNotWill, Facts: []any{"topic", string(w.Topic), "rule", az.env.judgeName()}}
}

// judgeSubscribe asks about the subscriptions that a SUBSCRIBE begins, and takes those out of subs that are refused.
func (az *authorizer) judgeSubscribe(subs []*subscription, codes []mqtt.ReasonCode) {
	asked := make([]auth.Question, len(subs))
	for i, s := range subs {
		if s != nil {
			asked[i] = az.questionAbout(s)
		}
	}
	az.conn.Waits()
	refused, err := az.askAll(asked)
	if err != nil {
		az.report(subscribeFailed, awayFault(mqtt.ImplementationSpecific, err))
	}
	for i, s := range subs {
		switch {
		case s == nil:
		case err != nil:
			subs[i], codes[i] = nil, mqtt.ImplementationSpecific
		case refused[i]:
			subs[i], codes[i] = nil, mqtt.NotAuthorized
			az.reportUnreadable(s.Filter)
		}
	}
	if err == nil {
		az.settle(asked, refused, false)
	}
}

func (az *authorizer) reportUnreadable(filter string) {
	az.report(subscribeFailed, &mqtt.Error{Code: mqtt.NotAuthorized, Reason: mayNotRead, Facts: []any{"filter", filter, "rule", az.env.judgeName()}})
}

// questionAbout is whether the client may read what comes through s; without a topic: nobody need be asked.
func (az *authorizer) questionAbout(s *subscription) auth.Question {
	filter := s.Filter
	if s.p2p() {
		filter = az.p2pFilters()[0]
	}
	if d, _ := az.may.Load().Refusing(nil, "").MaySubscribe(filter); d.Own || !d.Allowed {
		return auth.Question{}
	}
	return auth.Question{Action: acl.Read, Topic: filter, QoS: s.QoS}
}

// askAll has several questions answered. The first error ends it.
func (az *authorizer) askAll(asked []auth.Question) (refused []bool, err error) {
	ctx, stop := context.WithCancel(az.judged.ctx)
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
			allowed, _, fault := az.ask(ctx, &asked[i])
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
func (az *authorizer) settle(asked []auth.Question, refused []bool, whole bool) {
	az.mu.Lock()
	may := az.may.Load()
	before := may.Refused()
	var now []string
	if !whole {
		now = slices.Clone(before)
	}
	for i := range asked {
		about := []string{asked[i].Topic}
		if both := az.p2pFilters(); about[0] == both[0] {
			about = both
		}
		now = slices.DeleteFunc(now, func(filter string) bool { return slices.Contains(about, filter) })
		if refused[i] && (whole || az.subs.hasFilterLocked(about[0])) {
			now = append(now, about...)
		}
	}
	slices.Sort(now)
	if next := may.Refusing(now, az.env.judgeName()); next != may {
		az.permitLocked(next)
	}
	az.mu.Unlock()
	for _, filter := range now {
		if !slices.Contains(before, filter) {
			az.reportUnreadable(filter)
		}
	}
}

// judgeStored asks about the subscriptions of a session that is resumed, and what is addressed to the client. old is nil for a session that begins. Not nil: CONNECT is refused.
func (az *authorizer) judgeStored(old *store.Session) *mqtt.Error {
	if az.judged == nil {
		return nil
	}
	var asked []auth.Question
	if old != nil {
		for i := range old.Subscriptions {
			if s := subscriptionOf(&old.Subscriptions[i]); !s.p2p() {
				asked = append(asked, az.questionAbout(s))
			}
		}
	}
	if az.addressed() {
		s := &subscription{}
		s.Filter, s.QoS = store.P2P, 2
		asked = append(asked, az.questionAbout(s))
	}
	if slices.Equal(asked, az.judged.askedAtConnect) {
		return nil
	}
	answered := slices.Clone(asked) // askAll changes the questions
	refused, err := az.askAll(asked)
	if err != nil {
		return awayFault(mqtt.ServerUnavailable, err)
	}
	az.judged.askedAtConnect = answered
	az.settle(asked, refused, true)
	return nil
}

// judgeConnected asks about all that a connected client has subscribed to, and its will.
func (az *authorizer) judgeConnected(will *store.Will) error {
	az.mu.Lock()
	var asked []auth.Question
	for _, s := range az.subs.byName {
		asked = append(asked, az.questionAbout(s))
	}
	clear(az.judged.reads.answers)
	az.mu.Unlock()
	refused, err := az.askAll(asked)
	if err != nil {
		return err
	}
	az.settle(asked, refused, true)
	if will != nil && !will.Granted {
		allowed, _, err := az.ask(az.judged.ctx, &auth.Question{Action: acl.Publish, Topic: will.Topic, QoS: will.QoS, Retain: will.Retain})
		if err != nil {
			return err
		}
		az.judged.noWill.Store(!allowed)
	}
	az.judged.again = az.env.opts.Now().Add(az.env.opts.JudgeAgain)
	return nil
}
