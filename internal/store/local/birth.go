package local

import (
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A will is published on a full disk and beyond its user's share. The birth message that replaces
// it has to be accepted too, because no client library repeats it, and the device would be shown as
// offline for as long as it stays connected.

// admitsBirth reports whether m may be written in the class space.Birth, regardless of its user's
// share. Only a message that would otherwise be refused counts against the allowance.
func (s *Store) admitsBirth(m *store.Message) bool {
	err := s.awaitRoomToRetain(m)
	if !errors.Is(err, store.ErrFull) {
		return err == nil
	}
	size := recordSize(m)
	c := fair.Claim{User: m.Publisher.Holder(), Topic: m.Topic, Connection: m.WillID, Bytes: size + int64(sizeInView(m, int(size)))}
	return s.births.Take(c, s.ledger.Sizes().BirthAllowance(), s.ledger.BirthRoom())
}
