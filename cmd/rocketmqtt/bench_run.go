package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/tools"
)

// benchHeader is the size of the header at the start of each payload. The header holds the
// publisher's index, the sequence number and the scheduled send time.
const benchHeader = 4 + 8 + 8

var errUnacknowledged = fmt.Errorf("the broker did not acknowledge the last messages within %s", drainTimeout)

// benchRun holds the state of one benchmark run.
type benchRun struct {
	*benchCommand
	connector *tools.Connector
	prefix    string
	began     time.Time // the times in payloads are relative to this
	pubs      []*tools.Client
	subs      []*tools.Client
	receivers []*receiver // one per subscriber

	sent, refused []atomic.Int64 // one per publisher
	acknowledged  histogram
}

func (b *benchCommand) measure(ctx context.Context) (*benchResult, error) {
	if err := b.check(); err != nil {
		return nil, err
	}
	connector, err := b.newConnector()
	if err != nil {
		return nil, err
	}
	l := &benchRun{
		connector:    connector,
		benchCommand: b, prefix: b.Topic + "/" + rand.Text()[:8] + "/", began: time.Now(), sent: make([]atomic.Int64, b.Pub),
		refused: make([]atomic.Int64, b.Pub),
	}
	defer l.close()
	if err := l.connect(ctx); err != nil {
		return nil, err
	}
	began := time.Now()
	if err := l.publishAll(ctx); err != nil {
		return nil, err
	}
	took := time.Since(began)
	l.drain(ctx)
	return l.result(took), nil
}

// fanOut returns the number of subscribers that receive each message of publisher i.
func (l *benchRun) fanOut(i int) int64 {
	if l.Sub <= l.Pub {
		return int64(min(l.Sub, 1))
	}
	n := l.Sub / l.Pub
	if i < l.Sub%l.Pub {
		n++
	}
	return int64(n)
}

// filters returns the topic filters of subscriber j.
func (l *benchRun) filters(j int) (all []mqtt.SubscribeFilter) {
	for i := j % l.Pub; i < l.Pub; i += l.Sub {
		all = append(all, mqtt.SubscribeFilter{Filter: fmt.Appendf(nil, "%s%d", l.prefix, i), QoS: l.QoS})
	}
	return all
}

// connect connects all clients and creates the subscriptions.
func (l *benchRun) connect(ctx context.Context) error {
	l.pubs, l.subs, l.receivers = make([]*tools.Client, l.Pub), make([]*tools.Client, l.Sub), make([]*receiver, l.Sub)
	const concurrency = 32
	var dialing sync.WaitGroup
	errs := make([]error, concurrency)
	for first := range concurrency {
		dialing.Go(func() {
			for i := first; i < l.Sub+l.Pub && errs[first] == nil; i += concurrency {
				errs[first] = l.connectOne(ctx, i)
			}
		})
	}
	dialing.Wait()
	return cmp.Or(errs...)
}

func (l *benchRun) connectOne(ctx context.Context, i int) (err error) {
	o := tools.ClientOptions{Window: l.Window}
	if l.ID != "" {
		o.ID = fmt.Sprintf("%s-%d", l.ID, i)
	}
	if i < l.Sub {
		l.receivers[i] = &receiver{l: l, sequences: make([]sequence, l.Pub)}
		o.Filters, o.Received = l.filters(i), l.receivers[i].add
		l.subs[i], err = l.connector.Dial(ctx, o)
		return err
	}
	i -= l.Sub
	o.Sent = func() { l.sent[i].Add(1) }
	o.Finished = func(m *mqtt.Publish, accepted bool) {
		if !accepted {
			l.refused[i].Add(1)
			return
		}
		l.acknowledged.add(time.Since(l.began) - scheduledTime(m))
	}
	l.pubs[i], err = l.connector.Dial(ctx, o)
	return err
}

// scheduledTime returns the send time in the header of a payload.
func scheduledTime(m *mqtt.Publish) time.Duration {
	return time.Duration(binary.LittleEndian.Uint64(m.Payload[12:])) //nolint:gosec // publish wrote a Duration
}

func (l *benchRun) close() {
	var closing sync.WaitGroup
	for _, c := range append(l.pubs, l.subs...) {
		if c != nil {
			closing.Go(c.Close)
		}
	}
	closing.Wait()
}

// publishAll publishes for the configured time, and then waits for the acknowledgments.
func (l *benchRun) publishAll(ctx context.Context) error {
	limit := time.Duration(l.Time)
	if l.Rate > 0 {
		limit += drainTimeout // lets publishers that are behind schedule catch up
	}
	during, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	errs := make([]error, l.Pub)
	var publishing sync.WaitGroup
	for i := range l.Pub {
		publishing.Go(func() {
			errs[i] = l.publish(during, i)
			if errs[i] == nil {
				flushing, cancel := context.WithTimeoutCause(ctx, drainTimeout, errUnacknowledged)
				defer cancel()
				errs[i] = l.pubs[i].Flush(flushing)
			}
		})
	}
	publishing.Wait()
	if ctx.Err() != nil {
		return nil // the user interrupted the run, so report the results so far
	}
	return cmp.Or(errs...) // the publishers usually fail for the same reason
}

func (l *benchRun) publish(ctx context.Context, i int) error {
	topic := fmt.Appendf(nil, "%s%d", l.prefix, i)
	began := time.Since(l.began)
	var n uint64
	err := l.pubs[i].Publish(ctx, func() (*mqtt.Publish, time.Duration) {
		now := time.Since(l.began)
		scheduled := now
		if l.Rate > 0 {
			scheduled = began + time.Duration((float64(n)+float64(i)/float64(l.Pub))*float64(time.Second)/l.Rate)
			if scheduled-began >= time.Duration(l.Time) {
				return nil, 0
			}
		}
		payload := make([]byte, l.Size)
		binary.LittleEndian.PutUint32(payload, uint32(i)) //nolint:gosec // the index fits in 32 bits
		binary.LittleEndian.PutUint64(payload[4:], n)
		binary.LittleEndian.PutUint64(payload[12:], uint64(scheduled)) //nolint:gosec // never negative
		n++
		return &mqtt.Publish{Topic: topic, Payload: payload, QoS: l.QoS}, scheduled - now
	})
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return nil
	}
	return err
}

// expected returns the total number of messages that the subscribers should receive.
func (l *benchRun) expected() (n int64) {
	for i := range l.pubs {
		n += l.fanOut(i) * (l.sent[i].Load() - l.refused[i].Load())
	}
	return n
}

// drain waits until all expected messages have arrived or none arrives for drainTimeout.
func (l *benchRun) drain(ctx context.Context) {
	last, since := int64(-1), time.Now()
	for ; ; syncutil.Sleep(ctx, time.Millisecond) {
		got := l.distinct()
		if got != last {
			last, since = got, time.Now()
		}
		if got >= l.expected() || time.Since(since) > drainTimeout || ctx.Err() != nil {
			return
		}
	}
}

// distinct returns the number of messages received by all subscribers, excluding duplicates.
func (l *benchRun) distinct() (n int64) {
	for _, s := range l.receivers {
		n += s.distinct.Load()
	}
	return n
}

func (l *benchRun) result(took time.Duration) *benchResult {
	r := &benchResult{
		Publishers: l.Pub, Subscribers: l.Sub, QoS: l.QoS, Rate: l.Rate, Seconds: took.Seconds(),
		Acknowledged: l.acknowledged.percentiles(),
	}
	var latency histogram
	for i := range l.sent {
		r.Sent += l.sent[i].Load()
		r.Refused += l.refused[i].Load()
	}
	for _, s := range l.receivers {
		r.Received += s.distinct.Load() + s.duplicates.Load()
		r.Duplicates += s.duplicates.Load()
		r.OutOfOrder += s.late.Load()
		latency.merge(&s.latency)
	}
	r.Lost = max(l.expected()-l.distinct(), 0)
	r.Latency = latency.percentiles()
	return r
}
