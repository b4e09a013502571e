package local

import (
	"fmt"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// runningImport stands in for the sessions of an import, which are stored only after their
// messages.
type runningImport struct {
	reader      store.Reader
	bytes, lost atomic.Int64
}

// BeginImport makes the carriers that are appended from now on pending, until end is called. end
// returns store.ErrFull if any of them have been deleted. Imports must not overlap.
func (s *Store) BeginImport() (end func() error) {
	im := &runningImport{reader: store.Reader{
		Client: store.Importing, Filters: []string{store.ReservedLevel + "/#"}, From: store.Position{Offset: s.tail.Load()},
	}}
	s.surveyor.importing.Store(im)
	return func() error {
		s.surveyor.importing.Store(nil)
		if im.lost.Load() > 0 {
			return fmt.Errorf("%w: %d imported messages were deleted to stay within retentionBytes", store.ErrFull, im.lost.Load())
		}
		return nil
	}
}

// checkImportSize refuses a carrier for which Options.RetentionBytes has no room, because the
// import would otherwise displace its own first messages.
func (s *Store) checkImportSize(m *store.Message) error {
	im, limit := s.surveyor.importing.Load(), s.opts.RetentionBytes
	if im != nil && limit > 0 && store.IsReservedTopic(m.Topic) && im.bytes.Add(recordSize(m)) > limit-limit/8 {
		return fmt.Errorf("%w: the pending messages of the import do not fit within retentionBytes=%d", store.ErrFull, limit)
	}
	return nil
}

// SetRetained implements store.Retained. It writes a kindRetained record, which only updates the
// view.
func (s *Store) SetRetained(m *store.Message, done store.Completion, token uint64) {
	err := s.checkSize(m)
	if err == nil {
		s.sawRetained.Store(true)
		f := layOutMessage(m)
		f.h.kind = kindRetained
		class := space.Ordinary
		if len(m.Payload) == 0 { // a deletion is accepted on a full disk
			class = s.classOfMessage(m)
		}
		err = s.put(&f, m, class, done, token)
		s.hurry()
	}
	if err != nil {
		completeUnwritten(done, token, err)
	}
}

// isImportedRetained reports whether SetRetained wrote the record, with QoS 1 or 2. Get must return
// such a record, because a session that has sent it may have to resend it.
func (h *header) isImportedRetained() bool { return h.kind == kindRetained && h.flags&flagQoS != 0 }
