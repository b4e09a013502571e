package main

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// benchHeader is what the payload begins with: publisher, number of the message, and when it was to be sent.
const benchHeader = 4 + 8 + 8

// load is one run of bench.
type load struct {
	*benchCommand
	prefix string
	began  time.Time // messages tell their times since then
	pubs   []*client.Client
	subs   []*client.Client
	seen   []*sightings // of each subscriber

	sent, refused []atomic.Int64 // by publisher
	acknowledged  histogram
}

func (b *benchCommand) measure(ctx context.Context) (*benchResult, error) {
	if err := b.check(); err != nil {
		return nil, err
	}
	l := &load{benchCommand: b, prefix: b.Topic + "/" + rand.Text()[:8] + "/", began: time.Now(), sent: make([]atomic.Int64, b.Pub), refused: make([]atomic.Int64, b.Pub)}
	defer l.close()
	if err := l.connect(ctx); err != nil {
		return nil, err
	}
	began := time.Now()
	if err := l.publishAll(ctx); err != nil {
		return nil, err
	}
	took := time.Since(began)
	l.settle(ctx)
	return l.result(took), nil
}

// copies is the number of subscribers that get a message of publisher i.
func (l *load) copies(i int) int64 {
	if l.Sub <= l.Pub {
		return int64(min(l.Sub, 1))
	}
	n := l.Sub / l.Pub
	if i < l.Sub%l.Pub {
		n++
	}
	return int64(n)
}

// filters are what subscriber j subscribes to.
func (l *load) filters(j int) (all []mqtt.SubscribeFilter) {
	for i := j % l.Pub; i < l.Pub; i += l.Sub {
		all = append(all, mqtt.SubscribeFilter{Filter: fmt.Appendf(nil, "%s%d", l.prefix, i), QoS: l.QoS})
	}
	return all
}

// connect has all clients connected and subscribed.
func (l *load) connect(ctx context.Context) error {
	l.pubs, l.subs, l.seen = make([]*client.Client, l.Pub), make([]*client.Client, l.Sub), make([]*sightings, l.Sub)
	const together = 32
	var dialing sync.WaitGroup
	errs := make([]error, together)
	for first := range together {
		dialing.Go(func() {
			for i := first; i < l.Sub+l.Pub && errs[first] == nil; i += together {
				errs[first] = l.connectOne(ctx, i)
			}
		})
	}
	dialing.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *load) connectOne(ctx context.Context, i int) (err error) {
	o, _, err := l.options()
	if err != nil {
		return err
	}
	if l.ID != "" {
		o.Connect.ClientID = fmt.Appendf(nil, "%s-%d", l.ID, i)
	}
	o.Window = int(l.Window)
	if i >= l.Sub {
		l.pubs[i-l.Sub], err = client.Dial(ctx, &o)
		return err
	}
	l.seen[i] = &sightings{l: l, of: make([]sequence, l.Pub)}
	o.Message = l.seen[i].add
	if l.subs[i], err = client.Dial(ctx, &o); err != nil {
		return err
	}
	_, err = l.subs[i].Subscribe(ctx, &mqtt.Subscribe{Filters: l.filters(i)})
	return err
}

func (l *load) close() {
	var closing sync.WaitGroup
	for _, c := range append(l.pubs, l.subs...) {
		if c != nil {
			closing.Go(func() { _ = c.Close() })
		}
	}
	closing.Wait()
}

// publishAll publishes until time is over, and waits for the acknowledgements.
func (l *load) publishAll(ctx context.Context) error {
	most := time.Duration(l.Time)
	if l.Rate > 0 {
		most += quietTime // for who is behind
	}
	during, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	errs := make([]error, l.Pub)
	var publishing sync.WaitGroup
	for i := range l.Pub {
		publishing.Go(func() {
			errs[i] = l.publish(during, i)
			if errs[i] == nil {
				flushing, cancel := context.WithTimeout(ctx, quietTime)
				defer cancel()
				errs[i] = l.pubs[i].Flush(flushing)
			}
		})
	}
	publishing.Wait()
	if ctx.Err() != nil {
		return nil // somebody has seen enough: what there is counts
	}
	return errors.Join(errs...)
}

func (l *load) publish(ctx context.Context, i int) error {
	topic := fmt.Appendf(nil, "%s%d", l.prefix, i)
	began := time.Since(l.began)
	for n := uint64(0); ; n++ {
		due := time.Since(l.began)
		if l.Rate > 0 {
			due = began + time.Duration((float64(n)+float64(i)/float64(l.Pub))*float64(time.Second)/l.Rate)
			if due-began >= time.Duration(l.Time) {
				return nil
			}
			if wait := due - time.Since(l.began); wait > 0 && !pause(ctx, wait) {
				return nil
			}
		}
		if ctx.Err() != nil {
			return nil
		}
		payload := make([]byte, l.Size)
		binary.LittleEndian.PutUint32(payload, uint32(i)) //nolint:gosec // there are fewer
		binary.LittleEndian.PutUint64(payload[4:], n)
		binary.LittleEndian.PutUint64(payload[12:], uint64(due)) //nolint:gosec // it is above 0
		err := l.pubs[i].Publish(ctx, &mqtt.Publish{Topic: topic, Payload: payload, QoS: l.QoS}, func(_ *mqtt.Ack, err error) {
			if err != nil {
				l.refused[i].Add(1)
				return
			}
			l.acknowledged.add(time.Since(l.began) - due)
		})
		if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			return nil
		}
		if err != nil {
			return err
		}
		l.sent[i].Add(1)
	}
}

// expected is the number of messages that subscribers are owed.
func (l *load) expected() (n int64) {
	for i := range l.pubs {
		n += l.copies(i) * (l.sent[i].Load() - l.refused[i].Load())
	}
	return n
}

// settle waits for the last messages.
func (l *load) settle(ctx context.Context) {
	last, since := int64(-1), time.Now()
	for ; ; pause(ctx, time.Millisecond) {
		got := l.distinct()
		if got != last {
			last, since = got, time.Now()
		}
		if got >= l.expected() || time.Since(since) > quietTime || ctx.Err() != nil {
			return
		}
	}
}

// distinct is the number of messages that came, each counted once for each subscriber.
func (l *load) distinct() (n int64) {
	for _, s := range l.seen {
		n += s.distinct.Load()
	}
	return n
}

func (l *load) result(took time.Duration) *benchResult {
	r := &benchResult{Publishers: l.Pub, Subscribers: l.Sub, QoS: l.QoS, Rate: l.Rate, Seconds: took.Seconds(), Acknowledged: l.acknowledged.percentiles()}
	var latency histogram
	for i := range l.sent {
		r.Sent += l.sent[i].Load()
		r.Refused += l.refused[i].Load()
	}
	for _, s := range l.seen {
		r.Received += s.distinct.Load() + s.doubles.Load()
		r.Duplicates += s.doubles.Load()
		r.OutOfOrder += s.late.Load()
		latency.merge(&s.latency)
	}
	r.Lost = max(l.expected()-l.distinct(), 0)
	r.Latency = latency.percentiles()
	return r
}
