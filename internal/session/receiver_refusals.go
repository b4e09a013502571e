package session

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Acknowledgments are sent in order, so a refusal can wait behind a message that the store has not
// finished. If the connection ends in the meantime, the client resends the refused message, which
// then follows every message that was stored after the failure [MQTT-4.6.0-5].
//
// After a failure, the next message therefore reaches the store only when all earlier ones have
// been answered. That usually takes a moment. If it takes longer, new messages are refused too,
// because the reader has other packets to handle. The earlier ones end at their deadlines.

// maxRefusalWait is how long the reader waits for the earlier answers.
const maxRefusalWait = 100 * time.Millisecond

var errBehindRefusal = fmt.Errorf("%w: an earlier message has failed, and the client has not been told yet", store.ErrUnavailable)

// noteResultLocked is called when the store has finished a message.
func (in *receiver) noteResultLocked(ring *inflight.AckRing, err error) {
	// Recovery may still find the message. After a refusal, the client would reuse its packet ID,
	// and the next QoS 2 message would be taken for a duplicate.
	if err != nil && errors.Is(err, store.ErrFailed) {
		in.endLocked(mqtt.UnspecifiedError, storeFailed)
	}
	// Only a persistent session resends, and a permanent error would just repeat.
	if err != nil && in.expiry != 0 && !store.IsPermanent(err) {
		ring.Refusal = max(ring.Refusal, inflight.RefusalPending)
	}
}

// mayOvertakeLocked reports whether the message with the given token could overtake a refused one.
// It may release the lock while it waits.
func (in *receiver) mayOvertakeLocked(qos byte, token uint64) bool {
	ring := &in.qos1
	if qos == 2 {
		ring = &in.qos2.edit().acks
	}
	if ring.Refusal == inflight.RefusalPending && !ring.IsOldest(token) {
		in.awaitEarlierAnswersLocked(ring, token)
		ring.Refusal = inflight.RefusalOverdue
	}
	if ring.IsOldest(token) {
		ring.Refusal = inflight.NoRefusal
	}
	return ring.Refusal != inflight.NoRefusal
}

func (in *receiver) awaitEarlierAnswersLocked(ring *inflight.AckRing, token uint64) {
	timedOut := false
	defer time.AfterFunc(maxRefusalWait, func() {
		in.mu.Lock()
		defer in.mu.Unlock()
		timedOut = true
		in.wake()
	}).Stop()
	for !ring.IsOldest(token) && !timedOut && in.takesPublishesLocked() {
		in.awaitAnswerLocked()
	}
}

// awaitAllAnswers stops the reader until every message has been answered. In MQTT 3, a refusal
// closes the connection only after the earlier acknowledgments. A message that was read in the
// meantime would overtake the refused one, which the client repeats [MQTT-4.6.0-6 in 3.1.1].
func (in *receiver) awaitAllAnswers() {
	in.mu.Lock()
	defer in.mu.Unlock()
	for in.countPendingAcks() > 0 && in.takesPublishesLocked() {
		in.awaitAnswerLocked()
	}
}

// awaitAnswerLocked releases the lock until the next call of wake.
func (in *receiver) awaitAnswerLocked() {
	if in.space == nil {
		in.space = sync.NewCond(&in.mu)
	}
	in.conn.Waits()
	in.space.Wait()
}
