package transfer

import (
	"cmp"
	"errors"
	"fmt"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// maxCopiedBytes is the size up to which a message is copied for each session that it is pending
// for. A reference would save little compared with the overhead of a record, and costs a read.
const maxCopiedBytes = 128

// message is what the importer remembers of a Message record. Its contents stay in the file, which
// can define exportfile.MaxMessageID of them at a time.
type message struct {
	offset  int64           // in the file
	expires int64           // by the store's clock
	body    *store.Position // set once a large message is needed a second time
	length  int32
	used    bool // a carrier contains it
}

// messagePage is the number of messages that are allocated together. A single slice would need
// twice their memory while it grows.
const messagePage = 1024

func (im *importer) messageWithID(id int) *message {
	page, i := (id-1)/messagePage, (id-1)%messagePage
	if page == len(im.messages) {
		im.messages = append(im.messages, new([messagePage]message))
	}
	return &im.messages[page][i]
}

func (im *importer) define(record *exportfile.Message, at exportfile.Extent) {
	m := im.messageWithID(record.ID)
	*m = message{offset: at.Offset, length: int32(at.Length), expires: im.clock.toStore(record.Expires)}
	delete(im.small, m)
}

// carried is a message of the file, for which carriers are made.
type carried struct {
	*store.Message
	shownAs *string
}

func (c *carried) wrap(topic string, d carrier.Delivery) *store.Message {
	if c.shownAs == nil {
		return carrier.Wrap(topic, d, c.Message)
	}
	return carrier.WrapRecord(topic, d, &store.Record{
		Topic: c.Topic, Payload: c.Payload, Forward: c.Forward, Expires: c.Expires, Publisher: c.Publisher, ShownAs: c.shownAs,
	})
}

// cacheSmall saves later carriers of m from reading the file.
func (im *importer) cacheSmall(m *message, content *carried) {
	const entrySize = 512 // bytes
	if int64(len(im.small)) >= im.batchBytes()/entrySize {
		clear(im.small)
	}
	im.small[m] = content
}

// backlog collects the carriers of one session or group while they are being appended.
type backlog struct {
	owner   string              // a client ID or a group's filter
	session *exportfile.Session // nil for a group
	extends bool                // the session exists; see extendConsumer
	ends    []store.Position    // where the queues ended before the first carrier was appended
	added   int                 // carriers passed to the store

	appending sync.WaitGroup
	mu        sync.Mutex // guards the following fields until appending is done
	store.Imported
	stored int64 // carriers that the store has accepted
	// listed holds the in-flight messages of a session, or all messages of a group. The QoS is 0 if
	// the carrier was not stored.
	listed   []store.Inflight
	tooLarge int64
	err      error
}

// addPending appends the carrier of a delivery to the current backlog, without waiting for it.
func (im *importer) addPending(p *exportfile.Pending) error {
	b := im.current
	switch {
	case b == nil, b.extends && p.Released:
		return nil
	case b.extends:
		p.PacketID = 0
	case p.Released:
		b.list(store.Inflight{PacketID: p.PacketID, QoS: 2, Released: true})
		return nil
	}
	m := im.messageWithID(p.Message)
	// A QoS 2 exchange is completed even if the message has expired [MQTT-4.3.3-7].
	if m.expires != 0 && im.clock.Now().UnixMilli() > m.expires && (p.QoS != 2 || p.PacketID == 0) {
		im.leaveOut(aPending, b.owner, reasonExpired)
		return nil
	}
	if limit := im.maxGroupBacklog(); b.session == nil && b.added >= limit {
		im.leaveOut(aPending, b.owner, fmt.Sprintf("only the oldest %d messages of a shared subscription are imported", limit))
		return nil
	}
	wrapped, err := im.carrierFor(b, m, carrier.Delivery{QoS: p.QoS, Retain: p.Retain, Sent: p.PacketID != 0})
	if errors.Is(err, store.ErrTooLarge) {
		im.leaveOut(aPending, b.owner, reasonTooLarge)
		return nil
	}
	if err != nil {
		return err
	}
	return b.append(im.Store, wrapped, p)
}

// carrierFor returns the carrier of m for one backlog. A large message is stored at most twice: in
// its first carrier, and as a body that all later ones refer to.
func (im *importer) carrierFor(b *backlog, m *message, d carrier.Delivery) (*store.Message, error) {
	// The embedded store keeps bodies only for sessions, so the carriers of a group refer to none.
	mayRefer := b.session != nil
	switch {
	case im.small[m] != nil:
		return im.small[m].wrap(b.Topic, d), nil
	case m.body != nil && mayRefer:
		return carrier.Refer(b.Topic, d, *m.body), nil
	}
	read, err := exportfile.ReadMessage(im.file, exportfile.Extent{Offset: m.offset, Length: int(m.length)})
	if err != nil {
		return nil, err
	}
	content := &carried{read.Stored(), read.ShownAs}
	content.Expires = m.expires
	switch {
	case !m.used || !mayRefer:
		m.used = true
	case len(content.Topic)+len(content.Forward)+len(content.Payload) <= maxCopiedBytes:
		im.cacheSmall(m, content)
	default:
		body := content.wrap(carrier.BodiesOf(b.Topic), carrier.Delivery{})
		at, err := store.Await(func(done store.Completion) { im.Store.Append(body, done, 0) })
		if err != nil {
			return nil, err
		}
		m.body = &at
		return carrier.Refer(b.Topic, d, at), nil
	}
	return content.wrap(b.Topic, d), nil
}

// list adds an entry to b.listed and returns its index.
func (b *backlog) list(in store.Inflight) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.listed = append(b.listed, in)
	return len(b.listed) - 1
}

// append starts to append a carrier. It returns the error of an earlier one, if there is any.
func (b *backlog) append(log store.Log, wrapped *store.Message, p *exportfile.Pending) (err error) {
	// If RocketMQ stores a carrier twice, readers use the first copy, whose position Append does
	// not report. The range therefore begins at the previous end of the queue.
	if b.added == 0 {
		b.ends, err = log.Watch(b.Topic)
		if err != nil {
			return err
		}
		log.Unwatch(b.Topic)
	}
	b.added++
	index := -1
	if p.PacketID != 0 || b.session == nil {
		index = b.list(store.Inflight{PacketID: p.PacketID, Copy: p.Copy.Stored()})
	}
	b.appending.Add(1)
	log.Append(wrapped, store.CompletionFunc(func(at store.Position, err error) {
		defer b.appending.Done()
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.noteAppendedLocked(at, err) && index >= 0 {
			b.listed[index].At, b.listed[index].QoS = at, max(p.QoS, 1)
		}
	}), 0)
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

// noteAppendedLocked records the result of an append, and reports whether it succeeded.
func (b *backlog) noteAppendedLocked(at store.Position, err error) bool {
	switch {
	case errors.Is(err, store.ErrTooLarge):
		b.tooLarge++
		return false
	case err != nil:
		b.err = cmp.Or(b.err, err)
		return false
	case b.stored == 0:
		b.Queue, b.From = at.Queue, at.Offset
		for _, end := range b.ends {
			if end.Queue == at.Queue {
				b.From = min(b.From, end.Offset)
			}
		}
	case at.Queue != b.Queue:
		b.err = cmp.Or(b.err, fmt.Errorf("its messages moved to another RocketMQ queue: %w", store.ErrUnavailable))
	}
	b.stored++
	b.To = max(b.To, at.Offset+1)
	return true
}

// wait waits until all carriers are durable.
func (b *backlog) wait() error {
	b.appending.Wait()
	if b.err != nil {
		return fmt.Errorf("pending messages of %.200q: %w", b.owner, b.err)
	}
	return nil
}

// countImported adds the messages of a backlog that has been imported to r.
func (b *backlog) countImported(r *Report) {
	r.Pending += b.stored
	for _, in := range b.listed {
		if in.Released {
			r.Pending++
		}
	}
	if b.tooLarge > 0 {
		r.LeaveOut(aPending, b.owner, reasonTooLarge, b.tooLarge)
	}
}

// leaveOut reports all messages of the backlog as left out.
func (b *backlog) leaveOut(im *importer, reason string) {
	if b.added > 0 {
		im.count(func(r *Report) { r.LeaveOut(aPending, b.owner, reason, int64(b.added)) })
	}
}
