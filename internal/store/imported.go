package store

// Importer is the part of a store that only an import needs.
type Importer interface {
	// SetRetained makes m the retained message of its topic without delivering it to existing
	// subscriptions. m must have Retain set. Unlike Log.Append, it calls done only when the message
	// is durable, even at QoS 0.
	SetRetained(m *Message, done Completion, token uint64)
}
