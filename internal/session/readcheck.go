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
func (az *authorizer) checkReadLocked(topic string) readState {
	if !az.env.opts.CheckDeliveries {
		return readAllowed
	}
	return az.lookUpReadLocked(topic)
}

func (az *authorizer) lookUpReadLocked(topic string) readState {
	r := &az.judged.reads
	if a, found := r.answers[topic]; found && time.Until(a.until) > 0 {
		return a.state
	}
	if az.may.Load().MayRead(topic).Own { // the client's own rules have decided
		return readAllowed
	}
	if len(r.wanted) == 0 {
		r.wanted = map[string]struct{}{}
		go az.askAboutReads()
	}
	if len(r.wanted) < maxReadBatch {
		r.wanted[topic] = struct{}{}
	}
	return readPending
}

// checkFirstReadLocked is checkReadLocked for the first record. If that has to wait, it also asks
// about those that follow.
func (az *authorizer) checkFirstReadLocked(recs []store.Record) readState {
	state := az.checkReadLocked(recs[0].Topic)
	for i := 1; state == readPending && i < min(len(recs), maxReadBatch); i++ {
		az.checkReadLocked(recs[i].Topic)
	}
	return state
}

// askAboutReads runs until no topic is wanted, or the connection has ended.
func (az *authorizer) askAboutReads() {
	for more := true; more && az.judged.ctx.Err() == nil; {
		az.mu.Lock()
		topics := slices.Collect(maps.Keys(az.judged.reads.wanted))
		az.mu.Unlock()
		answers, err := az.askAboutTopics(topics)
		more = az.storeReadAnswers(answers)
		if err != nil && az.judged.ctx.Err() == nil {
			az.report(notSent, awayFault(mqtt.Success, err))
			select {
			case <-az.judged.ctx.Done():
			case <-time.After(minReadAnswerTime):
			}
		}
	}
}

// askAboutTopics returns the answers that it got, and one of the errors.
func (az *authorizer) askAboutTopics(topics []string) (answers map[string]readAnswer, failure error) {
	answers = map[string]readAnswer{}
	var mu sync.Mutex
	var running sync.WaitGroup
	for worker := range min(len(topics), judgesAtOnce) {
		running.Go(func() {
			for i := worker; i < len(topics); i += judgesAtOnce {
				allowed, until, err := az.ask(az.judged.ctx, &auth.Question{Action: acl.Read, Delivery: true, Topic: topics[i]})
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
func (az *authorizer) storeReadAnswers(answers map[string]readAnswer) (more bool) {
	az.mu.Lock()
	defer az.mu.Unlock()
	r := &az.judged.reads
	if r.answers == nil || len(r.answers)+len(answers) > maxReadAnswers {
		r.answers = map[string]readAnswer{}
	}
	earliest := time.Now().Add(minReadAnswerTime) // the hook client dates answers by the system clock
	for topic, a := range answers {
		if a.until.Before(earliest) {
			a.until = earliest
		}
		r.answers[topic] = a
		delete(r.wanted, topic)
	}
	more = len(r.wanted) > 0 // otherwise checkReadLocked starts a new goroutine
	if len(answers) > 0 {
		az.owner.permissionsChangedLocked()
	}
	return more
}
