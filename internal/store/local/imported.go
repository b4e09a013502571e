package local

import "github.com/rocketmqtt/rocketmqtt/internal/store"

// SetRetained implements store.Importer. It writes a kindRetained record, which only updates the
// view.
func (s *Store) SetRetained(m *store.Message, done store.Completion, token uint64) {
	err := s.checkSize(m)
	if err == nil {
		s.sawRetained.Store(true)
		f := layOutMessage(m)
		f.h.kind = kindRetained
		err = s.put(&f, m, done, token)
	}
	if err != nil {
		completeWithError(done, token, err)
	}
}

// isImportedRetained reports whether SetRetained wrote the record, with QoS 1 or 2. Get must return
// such a record, because a session that has sent it may have to resend it.
func (h *header) isImportedRetained() bool { return h.kind == kindRetained && h.flags&flagQoS != 0 }
