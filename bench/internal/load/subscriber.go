package load

// subscriber is the state of a subscribing connection, or of all members of a group.
type subscriber struct {
	shared    bool
	first     uint32
	sequences []sequence
}

func newSubscriber(s Subscriber) *subscriber {
	return &subscriber{shared: s.Members > 0, first: uint32(s.First), sequences: make([]sequence, s.Streams)}
}

// sequenceOf returns the sequence for a stream, or nil if the subscriber should not receive that
// stream.
func (s *subscriber) sequenceOf(stream uint32) *sequence {
	if i := stream - s.first; i < uint32(len(s.sequences)) {
		return &s.sequences[i]
	}
	return nil
}
