package session

import (
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// subscribe handles SUBSCRIBE. Each subscription is routed immediately, and SUBACK is sent once all
// of them are durable.
func (c *Client) subscribe(h mqtt.Header, body []byte) error {
	var p mqtt.Subscribe
	if err := p.Decode(c.version, h.Flags, body); err != nil {
		return err
	}
	c.takeTurn()
	defer c.endTurn()
	subs := make([]*subscription, len(p.Filters))
	codes := make([]mqtt.ReasonCode, len(p.Filters))
	w := &suback{c: c, pending: 1, subs: subs, Suback: mqtt.Suback{Type: mqtt.SUBACK, PacketID: p.PacketID, Codes: codes}}
	history := c.readHistory(&p, w)
	for i := range p.Filters {
		if string(p.Filters[i].Filter) == CaughtUpTopic { // granted at QoS 0
			w.marker = c.out.order.requestMarker(p.SubscriptionID)
			continue
		}
		var err error
		subs[i], codes[i], err = c.newSubscription(&p, &p.Filters[i])
		if err != nil {
			return err
		}
		if subs[i] != nil && history != nil {
			subs[i], codes[i] = history.setStart(subs[i], codes[i])
		}
	}
	c.readPublisherRequest(&p, w)
	if c.authz.remote != nil {
		c.authz.authorizeSubscribe(subs, codes)
	}

	places := make([]int, 0, len(subs))
	for i, s := range subs {
		if s != nil {
			places = append(places, i)
		}
	}
	c.grantAll(w, places, func(i int) {
		full := c.whyMustWait(subs[i])
		if full == nil {
			full = c.grant(w, i, p.Filters[i].Filter)
		}
		if full != nil {
			c.hold(w, i, full)
		}
	})
	w.complete(-1, nil)
	return nil
}

// grantAll calls grant for the subscriptions at the given places in w. Lowering a subscription to
// QoS 0 ends its backlog, so those filters come last, and share one handover.
func (c *Client) grantAll(w *suback, places []int, grant func(i int)) {
	c.changeMu.Lock()
	if c.isLive() { // finished records must not count against the new subscriptions
		c.out.retireEnded()
	}
	c.changeMu.Unlock()

	var lowered subscriptionSet
	var postponed []int
	for _, i := range places {
		s := w.subs[i]
		if old := c.subscription(s.name()); old != nil && old.hasBacklog(queuing{}) && s.QoS == 0 {
			lowered.put(old)
		}
		if lowered.find(s.name()) != nil { // if a filter is repeated, its last options still win
			postponed = append(postponed, i)
		} else {
			grant(i)
		}
	}

	err := c.handOverBacklogs(lowered.all)
	for _, i := range postponed {
		if err != nil {
			w.Codes[i] = c.storeCode(err, msgSubscriptionRefused)
		} else {
			grant(i)
		}
	}
}

// grant activates and stores one subscription in w. It returns an error only if the subscription
// should wait for room on the disk; see subscribe_held.go. filter is its name in the log.
func (c *Client) grant(w *suback, i int, filter []byte) (full error) {
	s := w.subs[i]
	var previous *subscription
	if c.mayHoldSubscriptions() {
		previous = c.copySubscription(s.name())
	}
	if code := c.route(s); code != mqtt.Success {
		w.Codes[i] = code
		return nil
	}

	w.Codes[i] = mqtt.ReasonCode(s.QoS) // rewindLocked may have lowered the QoS
	if c.mayHoldSubscriptions() {
		full = c.writeUnlessFull(w, i, previous)
	} else {
		c.writeSubscription(s, w, w, uint64(i))
	}
	if full == nil && c.m.opts.LogSubscriptions {
		c.m.opts.Log.Info("client subscribed", "client", c.id, "filter", string(filter), "qos", s.QoS)
	}
	return full
}

// newSubscription validates one filter of a SUBSCRIBE. If it returns no subscription, the reason
// code says why. An error closes the connection.
func (c *Client) newSubscription(p *mqtt.Subscribe, f *mqtt.SubscribeFilter) (*subscription, mqtt.ReasonCode, error) {
	filter := string(f.Filter)
	c.m.noteQueueUse(filter)
	group, inner, shared, err := topic.ParseFilter(filter, c.m.opts.QueuePrefix)
	if topic.TooDeep(inner) {
		c.report(msgSubscriptionRefused, &mqtt.Error{Code: mqtt.TopicFilterInvalid, Reason: tooDeep, LogFields: []any{"filter", filter}})
		return nil, mqtt.TopicFilterInvalid, nil
	}
	if err != nil || !topic.ValidFilter(inner) || !router.MaySubscribe(topic.First(inner)) || inner == store.P2P {
		c.report(msgSubscriptionRefused, &mqtt.Error{
			Code: mqtt.TopicFilterInvalid, Reason: "the topic filter is invalid, or its first level is reserved",
			LogFields: []any{"filter", filter},
		})
		return nil, mqtt.TopicFilterInvalid, nil
	}
	if shared && f.NoLocal { // [MQTT-3.8.3-4]
		return nil, 0, &mqtt.Error{Code: mqtt.ProtocolError, Reason: "No Local on a shared subscription"}
	}
	if !c.authz.maySubscribe(topic.JoinShare(group, inner)) {
		return nil, mqtt.NotAuthorized, nil
	}
	s := &subscription{retainHandling: f.RetainHandling}
	s.Filter = inner
	s.QoS = min(f.QoS, c.policy.MaxQoS) // [MQTT-3.2.2-10]
	s.NoLocal = f.NoLocal
	s.RetainAsPublished = f.RetainAsPublished
	// a bridge must not get its own messages back, and needs the original RETAIN flag in order to
	// forward it
	if c.bridge {
		s.NoLocal, s.RetainAsPublished = !shared, true
	}
	s.ID = p.SubscriptionID
	if shared {
		s.share = topic.JoinShare(group, inner)
	} else {
		s.Target = c
	}
	return s, mqtt.ReasonCode(s.QoS), nil
}

// route activates s, replacing any existing subscription with the same filter [MQTT-3.8.4-3]. It
// may block on the store.
func (c *Client) route(s *subscription) mqtt.ReasonCode {
	s.Since = c.m.now()
	start, err := c.m.opts.Store.Watch(s.Filter)
	if err != nil {
		if code := c.storeCode(err, msgSubscriptionRefused); code != mqtt.TopicNameInvalid {
			return code
		}
		return mqtt.TopicFilterInvalid
	}
	err = store.CheckTopic(c.m.opts.Store, s.Filter) // after Watch, which has looked the topic up
	if err == nil {
		start, err = c.findHistory(s, c.migrateSubscription(s, start))
	}
	if err != nil {
		c.m.opts.Store.Unwatch(s.Filter)
		return c.storeCode(err, msgSubscriptionRefused)
	}
	fault := c.addSubscription(s, start)
	if fault != nil || s.replaces { // an existing subscription already watches the filter
		c.m.opts.Store.Unwatch(s.Filter)
	}
	if fault != nil {
		c.report(msgSubscriptionRefused, fault)
		return fault.Code
	}
	c.retained.readyReplay(s)
	if s.share != "" && !s.replaces {
		if err := c.member.joinGroup(s).Await(); err != nil {
			c.unrouteOne(s)
			return c.storeCode(err, msgSubscriptionRefused)
		}
	}
	return mqtt.Success
}

// addSubscription adds s to the session, or returns why there is no room for it. If a
// subscription with the same filter exists, the existing one takes over the options of s and stays
// in the router, so that no message is lost or duplicated during the change.
func (c *Client) addSubscription(s *subscription, start []store.Position) *mqtt.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.flushQoS2Locked(s)
	if old := c.subs.find(s.name()); old != nil {
		s.replaces = true
		// messages that were pending for the old subscription stay pending
		s.Start, s.Since = old.Start, old.Since
		old.takeOptionsLocked(s)
		c.subs.index = nil
		c.retained.requestReplayLocked(s, old)
		return nil
	}
	if fault := c.checkSubscriptionQuotaLocked(s); fault != nil {
		return fault
	}
	s.Start, s.Since = start, c.subs.ended.After(s.Since)
	c.authz.limitToReadableLocked(s)
	c.subs.put(s)
	c.recountMemoryLocked()
	if n := c.subs.countFiltersLocked(); n == 2 {
		c.subs.setMany(true) // the first subscription needs the flag too
	} else {
		s.SetMany(n > 1)
	}
	if s.share != "" {
		return nil
	}
	c.rewindLocked(s)
	c.out.cursors.addFor(s, c.subs.all)
	c.retained.requestReplayLocked(s, s)
	c.m.opts.Router.AddNew(&s.Subscription)
	c.out.noteRoutedLocked()
	return nil
}

func (c *Client) checkSubscriptionQuotaLocked(s *subscription) *mqtt.Error {
	switch n := c.subs.countFiltersLocked(); {
	case n >= c.policy.subscriptions:
		return &mqtt.Error{
			Code: mqtt.QuotaExceeded, Reason: "the client has too many subscriptions",
			LogFields: []any{"filter", s.Filter, "limit", c.policy.subscriptions, "key", "maxSubscriptions"},
		}
	// A device that was admitted gets its first few, because many ignore a refusal. An ended
	// filter takes as much memory as a subscription, and its UNSUBSCRIBE cannot be refused.
	case n+c.subs.ended.Len() >= fewSubscriptions && c.policy.memory.Level() >= memory.Refuse:
		return c.shortOfMemory(mqtt.QuotaExceeded, nil, "filter", s.Filter)
	}
	if err := c.policy.memory.CheckShare(c.principal, subscriptionSize(s.name())); err != nil {
		return c.shortOfMemory(mqtt.QuotaExceeded, err, "filter", s.Filter)
	}
	return nil
}

// writeSubscription stores s if the session is persistent. done must pass the result on to w.
func (c *Client) writeSubscription(s *subscription, w *suback, done store.Completion, i uint64) {
	if c.expiry == 0 {
		return
	}
	c.changeMu.Lock()
	defer c.changeMu.Unlock()
	c.mu.Lock()
	w.pending++
	upgrade := c.buildUpgradeLocked(s)
	c.mu.Unlock()
	if upgrade != nil {
		c.m.opts.Store.Change(upgrade, nil, 0)
	}
	c.storeRewind(s)
	c.m.opts.Store.Change(&store.Change{Kind: store.Subscribe, Client: c.id, Subscription: s.stored()}, done, i)
}

// buildUpgradeLocked returns the change that records the unacknowledged QoS 1 messages if s has
// QoS 2, or nil. After a crash, they could otherwise be mistaken for QoS 2 deliveries that have
// already started (store.Session.Sent2).
func (c *Client) buildUpgradeLocked(s *subscription) *store.Change {
	if s.QoS < 2 || c.out.window.Len() == 0 {
		return nil
	}
	return c.out.progress.buildChangeLocked()
}

// suback is a SUBACK or UNSUBACK that waits for the store.
type suback struct {
	mqtt.Suback
	c       *Client
	subs    []*subscription // the added or removed subscriptions; nil for a refused filter
	pending int             // unfinished changes, plus one for the reader goroutine; c.mu guards it
	marker  *markerRequest  // nil unless the SUBSCRIBE names CaughtUpTopic

	// The filters that wait for room on the disk, and what the packet is charged meanwhile.
	held     int
	heldSize int64
}

// Appended implements store.Completion.
func (w *suback) Appended(i uint64, _ store.Position, err error) { w.complete(int(i), err) }

// complete handles the result of the change for filter i, and sends the SUBACK or UNSUBACK once all
// changes are complete. The reader goroutine passes -1 once it has submitted all changes.
func (w *suback) complete(i int, err error) {
	if err != nil {
		w.failed(i, err)
	}
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	if i < 0 {
		w.c.in.otherAcks++
	}
	w.pending--
	if w.pending > 0 {
		return
	}
	// After a failure, which ends the connection, a stored subscription may still need its cursors.
	if w.Type == mqtt.UNSUBACK && !w.c.hasEnded() {
		w.c.leaveQueuesLocked(w.subs...)
	}
	status := w.c.env.sys.All() // a value that is set after SUBACK arrives only as a live message
	if w.c.mayAckLocked() {
		w.c.sendPacketLocked(&w.Suback)
	}
	w.c.in.otherAcks--
	w.c.in.closeAfterLastAckLocked()
	if w.c.hasEnded() {
		return
	}
	for i, s := range w.subs {
		if w.Type == mqtt.SUBACK && s != nil && w.Codes[i] < mqtt.UnspecifiedError {
			w.sendStatusLocked(s, status)
		}
	}
	if w.marker != nil {
		w.marker.stage = awaitsRetained
	}
	// rewindLocked may have moved a cursor back
	if w.marker != nil || len(w.c.retained.replays) > 0 || !w.c.out.cursors.Live() {
		w.c.schedule()
	}
}

// sendStatusLocked sends the $SYS values for the granted request s.
func (w *suback) sendStatusLocked(s *subscription, status []store.Record) {
	if w.heldSize > 0 && w.c.subs.find(s.name()) == nil { // it has ended while other filters waited
		return
	}
	if s.replaces { // only the subscription in the set follows the permissions
		w.c.authz.limitToReadableLocked(s)
	}
	w.c.out.sendStatusLocked(s, status)
}

// failed rolls back a subscription that the store rejected. If the rejected change was meant to
// replace or remove a stored subscription, failed closes the connection instead, because only a
// reconnect can restore the stored subscription. It also does so if the outcome is unknown.
func (w *suback) failed(i int, err error) {
	code := w.c.storeCode(err, msgSubscriptionRefused)
	if code == mqtt.SessionTakenOver {
		w.c.end(code, takenElsewhere)
		return
	}
	if w.Type == mqtt.UNSUBACK || w.subs[i].replaces || errors.Is(err, store.ErrFailed) {
		w.c.end(disconnectCode(code, err), storeFailed)
		return
	}
	w.c.mu.Lock()
	w.Codes[i] = code
	w.c.mu.Unlock()
	w.c.unrouteOne(w.subs[i])
}

// subscription returns the subscription with the given filter, or nil if there is none.
func (c *Client) subscription(filter string) *subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.subs.find(filter)
}

// copySubscription returns the current options of the subscription with the given filter, or nil.
func (c *Client) copySubscription(filter string) *subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.subs.find(filter)
	if s == nil {
		return nil
	}
	options := s.copyRequest()
	options.replay = s.replay
	return options
}
