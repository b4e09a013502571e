package session

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// With Options.CheckDeliveries, the authorization server is also asked about each topic that a
// client receives. Deliveries run on shared goroutines and cannot wait for the server, so a message
// whose topic has no answer yet is treated like a message for a slow client. At QoS 1 and 2 it
// waits in the log, and at QoS 0 in a bounded queue. A separate goroutine for the client asks the
// server and then resumes delivery.

const (
	maxReadAnswers = 10_000 // cached answers per client; the cache is cleared when it is full
	maxReadBatch   = 256    // topics per client that can wait for an answer at the same time
	// minReadAnswerTime is the minimum lifetime of an answer, so that the answer can be used even
	// if caching is turned off. It is also the delay before a failed request is retried.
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
	err     error               // of the last requests
}

type readAnswer struct {
	state readState
	until time.Time
}

// checkReadLocked returns whether the client may receive messages on a topic. If it returns
// readPending, linkOwner.permissionsChangedLocked is called when new answers arrive.
func (az *authorizer) checkReadLocked(topic string) readState {
	if !az.policy.checkDeliveries {
		return readAllowed
	}
	return az.lookUpReadLocked(topic)
}

func (az *authorizer) lookUpReadLocked(topic string) readState {
	r := &az.remote.reads
	if a, found := r.answers[topic]; found && time.Until(a.until) > 0 {
		return a.state
	}
	// the rules that came with the client's credentials have already decided
	if az.perms.Load().MayRead(topic).FromAuth {
		return readAllowed
	}
	if len(r.wanted) == 0 {
		r.wanted = map[string]struct{}{}
		go az.askAboutReads()
	}
	if len(r.wanted) < maxReadBatch {
		r.wanted[strings.Clone(topic)] = struct{}{}
	}
	return readPending
}

// checkFirstReadLocked calls checkReadLocked for the first record. If the answer is pending, it
// also requests answers for the following records.
func (az *authorizer) checkFirstReadLocked(recs []store.Record) readState {
	state := az.checkReadLocked(recs[0].Topic)
	for i := 1; state == readPending && i < min(len(recs), maxReadBatch); i++ {
		az.checkReadLocked(recs[i].Topic)
	}
	return state
}

// askAboutReads asks the authorization server until no topic needs an answer or the connection has
// ended.
func (az *authorizer) askAboutReads() {
	for more := true; more && az.remote.ctx.Err() == nil; {
		az.mu.Lock()
		topics := slices.Collect(maps.Keys(az.remote.reads.wanted))
		az.mu.Unlock()
		answers, err := az.askAboutTopics(topics)
		more = az.storeReadAnswers(answers, err)
		if err != nil && az.remote.ctx.Err() == nil {
			az.report(msgNotSent, authzUnavailable(mqtt.Success, err))
			syncutil.Sleep(az.remote.ctx, minReadAnswerTime)
		}
	}
}

// askAboutTopics asks about topics concurrently. It returns the answers that it received, and one
// of the errors if any request failed.
func (az *authorizer) askAboutTopics(topics []string) (answers map[string]readAnswer, failure error) {
	answers = map[string]readAnswer{}
	var mu sync.Mutex
	record := func(topic string, a readAnswer, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			failure = err
			return
		}
		answers[topic] = a
	}

	// A worker stops at its first error, because each further request might take a whole timeout.
	// Its remaining topics stay in readChecks.wanted, so askAboutReads retries them.
	var running sync.WaitGroup
	for worker := range min(len(topics), maxParallelChecks) {
		running.Go(func() {
			for i := worker; i < len(topics); i += maxParallelChecks {
				a, err := az.askAboutTopic(topics[i])
				record(topics[i], a, err)
				if err != nil {
					return
				}
			}
		})
	}
	running.Wait()
	return answers, failure
}

func (az *authorizer) askAboutTopic(topic string) (readAnswer, error) {
	allowed, until, err := az.ask(az.remote.ctx, &auth.AuthzRequest{Action: acl.Read, Delivery: true, Topic: topic})
	if allowed {
		return readAnswer{readAllowed, until}, err
	}
	return readAnswer{readDenied, until}, err
}

// storeReadAnswers caches answers and resumes delivery. It reports whether other topics still need
// an answer.
func (az *authorizer) storeReadAnswers(answers map[string]readAnswer, err error) (more bool) {
	az.mu.Lock()
	defer az.mu.Unlock()
	r := &az.remote.reads
	r.err = err
	if r.answers == nil || len(r.answers)+len(answers) > maxReadAnswers {
		r.answers = map[string]readAnswer{}
	}
	// package hook computes expiry times with the system clock
	earliest := time.Now().Add(minReadAnswerTime)
	widened := false
	for topic, a := range answers {
		widened = widened || (a.state == readAllowed && r.answers[topic].state == readDenied)
		if a.until.Before(earliest) {
			a.until = earliest
		}
		r.answers[topic] = a
		delete(r.wanted, topic)
	}
	more = len(r.wanted) > 0 // otherwise checkReadLocked starts a new goroutine
	if len(answers) > 0 {
		az.owner.permissionsChangedLocked(widened)
	}
	return more
}
