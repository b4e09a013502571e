package session

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// With Options.CheckDeliveries, the authorization server is also asked about each topic that a
// client receives. Deliveries run on shared goroutines and cannot wait for it. So a message whose
// topic has no answer yet is treated like one for a slow client: at QoS 1 and 2 it waits in the
// log, and at QoS 0 in a bounded queue. A goroutine of the client asks, and then resumes delivery.

const (
	maxReadAnswers = 10_000 // per client; when there are more, all are asked again
	maxReadBatch   = 256    // topics that a client waits for at a time
	// minReadAnswerTime lets an answer be used even if the cache is turned off. It is also the
	// pause after a failure.
	minReadAnswerTime = time.Second
)

type readState int

const (
	readAllowed readState = iota
	readDenied
	readPending
)

type readChecks struct {
	answers map[string]readAnswer
	wanted  map[string]struct{} // topics without an answer; not empty while askAboutReads runs
}

type readAnswer struct {
	state readState
	until time.Time
}

// checkReadLocked returns whether the client may receive a topic. After readPending,
// continueDeliveryLocked is called when there are new answers.
func (c *Client) checkReadLocked(topic string) readState {
	if !c.m.opts.CheckDeliveries {
		return readAllowed
	}
	return c.lookUpReadLocked(topic)
}

func (c *Client) lookUpReadLocked(topic string) readState {
	r := &c.judged.reads
	if a, found := r.answers[topic]; found && time.Now().Before(a.until) {
		return a.state
	}
	if c.may.Load().MayRead(topic).Own { // the client's own rules have decided
		return readAllowed
	}
	if len(r.wanted) == 0 {
		r.wanted = map[string]struct{}{}
		go c.askAboutReads()
	}
	if len(r.wanted) < maxReadBatch {
		r.wanted[topic] = struct{}{}
	}
	return readPending
}

// checkFirstReadLocked is checkReadLocked for the first record. If that has to wait, it also asks
// about those that follow.
func (c *Client) checkFirstReadLocked(recs []store.Record) readState {
	state := c.checkReadLocked(recs[0].Topic)
	for i := 1; state == readPending && i < min(len(recs), maxReadBatch); i++ {
		c.checkReadLocked(recs[i].Topic)
	}
	return state
}

// passesReadCheckLocked reports whether a QoS 0 message can be sent now. If it has to wait, it is
// queued.
func (c *Client) passesReadCheckLocked(rec *store.Record, d *delivery) bool {
	state, o := c.checkReadLocked(rec.Topic), &c.out.order
	if state == readDenied || state == readAllowed && len(o.unchecked) == 0 {
		return state == readAllowed
	}
	if h, ok := c.holdLocked(rec, d, 0, 0); ok {
		o.unchecked = append(o.unchecked, h)
	} else {
		c.m.stats.Dropped[DropFull].Add(1)
	}
	return false
}

// askAboutReads runs until no topic is wanted, or the connection has ended.
func (c *Client) askAboutReads() {
	for more := true; more && c.judged.ctx.Err() == nil; {
		c.mu.Lock()
		topics := slices.Collect(maps.Keys(c.judged.reads.wanted))
		c.mu.Unlock()
		answers, err := c.askAboutTopics(topics)
		more = c.storeReadAnswers(answers)
		if err != nil && c.judged.ctx.Err() == nil {
			c.report(notSent, awayFault(mqtt.Success, err))
			select {
			case <-c.judged.ctx.Done():
			case <-time.After(minReadAnswerTime):
			}
		}
	}
}

// askAboutTopics returns the answers that it got, and one of the errors.
func (c *Client) askAboutTopics(topics []string) (answers map[string]readAnswer, failure error) {
	answers = map[string]readAnswer{}
	var mu sync.Mutex
	var running sync.WaitGroup
	for worker := range min(len(topics), judgesAtOnce) {
		running.Go(func() {
			for i := worker; i < len(topics); i += judgesAtOnce {
				allowed, until, err := c.ask(c.judged.ctx, &auth.Question{Action: acl.Read, Delivery: true, Topic: topics[i]})
				a := readAnswer{readDenied, until}
				if allowed {
					a.state = readAllowed
				}
				mu.Lock()
				if err == nil {
					answers[topics[i]] = a
				} else {
					failure = err
				}
				mu.Unlock()
				if err != nil {
					return
				}
			}
		})
	}
	running.Wait()
	return answers, failure
}

// storeReadAnswers resumes delivery, and reports whether topics are still wanted.
func (c *Client) storeReadAnswers(answers map[string]readAnswer) (more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, o := &c.judged.reads, &c.out.order
	if r.answers == nil || len(r.answers)+len(answers) > maxReadAnswers {
		r.answers = map[string]readAnswer{}
	}
	earliest := time.Now().Add(minReadAnswerTime)
	for topic, a := range answers {
		if a.until.Before(earliest) {
			a.until = earliest
		}
		r.answers[topic] = a
		delete(r.wanted, topic)
	}
	more = len(r.wanted) > 0 // otherwise checkReadLocked starts a new goroutine
	for !c.ended && len(o.unchecked) > 0 {
		h := &o.unchecked[0]
		state := c.checkReadLocked(h.rec.Topic)
		if state == readPending {
			for i := range min(len(o.unchecked), maxReadBatch) {
				c.checkReadLocked(o.unchecked[i].rec.Topic)
			}
			break
		}
		if c.releaseQoS0Locked(h) && state == readAllowed {
			c.writeInOrderLocked(&h.rec, &h.delivery, 0)
		}
		*h, o.unchecked = heldMessage{}, o.unchecked[1:]
	}
	if len(answers) > 0 {
		c.continueDeliveryLocked()
	}
	return more
}
