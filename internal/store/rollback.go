package store

// AfterRollback returns the changes that make a session safe to use when its state has gone back in
// time, while its client's state has not. That happens in a restore, in a repair, and in the import
// of an export whose broker kept running.
//
// The client may have released the packet IDs in Received since, and a new QoS 2 message with such
// an ID would be acknowledged and discarded as a duplicate. The IDs are therefore released, and an
// old message may repeat instead. A bridge is told to release the IDs that its remote broker may
// hold. The IDs that other subscribers hold cannot be known.
func (s *Session) AfterRollback() (changes []Change) {
	for _, id := range s.Received {
		changes = append(changes, Change{Kind: Release, Client: s.Client, PacketID: id})
	}
	return append(changes, s.markBridge(RolledBackFact)...)
}

// StaleMarks returns the change, if any, that tells a bridge to distrust its other facts.
func (s *Session) StaleMarks() []Change { return s.markBridge(StaleFact) }

// RolledBackMarks is like StaleMarks, for a bridge whose remote session may be used without it.
func (s *Session) RolledBackMarks() []Change { return s.markBridge(StaleFact, RolledBackFact) }

// markBridge returns the changes that add facts to the session. Only a bridge has facts.
func (s *Session) markBridge(facts ...string) (changes []Change) {
	if s.Kind() != KindBridge {
		return nil
	}
	for _, fact := range facts {
		changes = append(changes, Change{Kind: Subscribe, Client: s.Client, Subscription: Fact(fact)})
	}
	return changes
}
