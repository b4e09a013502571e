package store

// ShareUnits is the number of partitions, called units, into which the messages of a shared
// subscription are divided so that they can be distributed among nodes. A message's unit depends on
// its offset and not on its queue, so even a single busy topic is spread over all units. An
// ordered group uses TopicUnitOf instead.
const ShareUnits = 16

// Units is a bit set of the units of a shared subscription.
type Units uint16

// AllUnits contains every unit. A standalone node holds all of them.
const AllUnits Units = 1<<ShareUnits - 1

// UnitOf returns the number of the unit that the message at p belongs to.
func UnitOf(p Position) int { return int(uint64(p.Offset) % ShareUnits) }

// Has reports whether the set contains unit u.
func (us Units) Has(u int) bool { return us>>u&1 != 0 }

// With returns the set with unit u added.
func (us Units) With(u int) Units { return us | 1<<u }

// Shares coordinates shared subscription groups among nodes. Group membership is stored through
// Sessions: a group is created by its first subscription and deleted with its last one.
//
// If the store is not clustered, this node dispatches all messages of every group. It resumes from
// Groups and records its progress with GroupProgress changes. A clustered store uses Share and
// Report instead.
type Shares interface {
	// Clustered reports whether other nodes may share the store.
	Clustered() bool
	// Groups lists all groups. It is meant to be called at startup.
	Groups() ([]Group, error)
	// GroupMembers lists up to max of the stored sessions that are members of a group, in the byte
	// order of their client IDs, starting after the given one.
	GroupMembers(filter, after string, max int) ([]string, error)
	// WholeShare returns the state of a group on all nodes together. It returns nil if the group
	// does not exist or the store is not clustered. At holds the cursor of every unit, Redo lists
	// all unacknowledged messages, and Members counts all connected members.
	WholeShare(filter string) (*Share, error)
	// Share returns this node's assignment in a group, based on the part of the session log that
	// the node has read so far. It returns nil if the group does not exist. seen is the last
	// Share.Version that the caller saw, and Share.Redo contains only the messages that were added
	// after that version.
	Share(filter string, seen int64) (*Share, error)
	// Report publishes this node's state in a group to the other nodes. The store takes ownership
	// of r, and calls done once the Share method reflects the report. After an error, the caller
	// should send the same report again, unless its epoch has ended.
	Report(r *ShareReport, done Completion, token uint64)
	// RewindShare makes one attempt to replace a group of a clustered store with a new generation
	// that begins at r.To. It does not wait, and does nothing unless the group has r.Generation.
	// The caller repeats it until Share shows the result.
	RewindShare(r *GroupRewind) error

	// ShareEpoch returns a number that changes whenever this node is declared dead in the group.
	// Its units and unacknowledged messages then belong to other nodes. certain is false while the
	// node has reason to believe that it has missed such a change. ShareEpoch does not block.
	ShareEpoch(filter string) (epoch uint64, certain bool)
}

// Share is this node's assignment in a shared subscription group whose members may be connected to
// several nodes.
type Share struct {
	Version    int64      // increases with every update of the group
	Generation int64      // distinguishes the group from earlier groups with the same name
	Founded    []Position // Subscription.Start of the group's first subscription
	Since      int64      // Subscription.Since of the group's first subscription
	Members    int        // number of members on this node, as last reported

	// Mine is the set of units that this node holds. The node dispatches only the messages in these
	// units.
	Mine Units
	// Give is the subset of Mine that this node should release to other nodes.
	Give Units
	// Take is the set of units that no node holds and that this node should acquire.
	Take Units
	// At holds the last reported cursor of each unit in Mine. All of a unit's messages below its
	// cursor have been dispatched, except for those in Redo. If the cursor has no position for a
	// queue, the unit starts in that queue at the time given by Since.
	At [ShareUnits][]Position
	// Redo lists messages in this node's units that were dispatched before and must be dispatched
	// again. It contains only the messages that were added after the version passed to
	// Shares.Share.
	Redo []Position

	// QoS2Started lists the messages whose QoS 2 delivery has started. Each is bound to one session
	// and must not be sent to another member [MQTT-4.8.2-4].
	QoS2Started []Position

	Peers []SharePeer // the other nodes in the group, and those whose answers are still needed
	// Unsettled is true while this node may not know all stored members, or all deliveries that a
	// dead node has started.
	Unsettled bool

	Order ShareOrder
}

// HasDispatched reports whether the cursors of a whole group have passed rec. It may still be
// unacknowledged; see Shares.WholeShare.
func (s *Share) HasDispatched(rec *Record) bool {
	return rec.Below(s.At[UnitOf(rec.Position)]) || s.Order.ByTopic.CoversTopic(rec)
}

// ShareReport is a node's report on its state in a shared subscription group. Progress is ignored
// for units that the node does not hold.
type ShareReport struct {
	Filter string // "$share/name/filter"
	// Epoch, unless 0, is the Shares.ShareEpoch that the report describes. The report fails with
	// ErrTakenOver once that epoch has ended. It is not stored.
	Epoch uint64
	// Start is where the group begins if this report creates it, which happens if the group does
	// not exist and Members is positive.
	Start []Position
	Since int64 // see Share.Since
	// Generation is the Share.Generation of the group that the report refers to, or 0 if the node
	// does not know it yet. If it differs from the group's current generation, only Members and
	// Take are applied.
	Generation int64
	Seen       int64 // the latest Share.Version that the node has seen

	Members int // number of members that are connected to this node
	// Units is the set of units that the node holds. The node has processed all messages of these
	// units below Cursor, except for those in Outstanding. For a unit that has an entry in Ahead,
	// that entry replaces Cursor.
	Units  Units
	Cursor []Position   // see Session.Cursor
	Ahead  []ShareAhead // cursors of the units that are ahead of Cursor
	// Outstanding lists the unacknowledged messages that were dispatched to members on this node.
	// They may belong to any unit, including units that the node no longer holds.
	Outstanding []Position
	Give        Units      // the subset of Units that the node releases
	Returned    []Position // unacknowledged messages that the node returns for redelivery
	Take        Units      // units that the node acquires, unless another node holds them
	Exchange    OfferExchange

	// The remaining fields are stored only if Exchange.Lineup is set.
	WantsOrder bool             // the node is configured to order the group
	Ordered    *OrderedProgress // replaces Cursor, Ahead and Seen in an ordered group
}

// ShareAhead is the cursor of a single unit that is ahead of ShareReport.Cursor.
type ShareAhead struct {
	Unit int
	At   []Position
}

// SharePeer is another node in a group.
type SharePeer struct {
	Members  int
	Present  bool           // the node has members or unacknowledged messages, and is not dead
	Exchange *OfferExchange // from its last report, or nil if this node has read none; read-only
}

// OfferExchange is the part of a report with which nodes pass on the messages that their own
// members cannot receive; see session/share/offers.go. Each report replaces the previous value. The
// store keeps it only in memory, and it is zero for a node of version 0.3.
type OfferExchange struct {
	// Lineup identifies the node's current members and their permissions.
	Lineup  uint64
	Waiting bool // asks the other nodes for a report
	Offers  []ShareOffer
	// Taken and Refused answer the offers of other nodes, by ticket.
	Taken, Refused []uint64
	// Members holds hashes of the client IDs of the connected members, unless Refused is empty.
	Members []uint64
}

// ShareOffer offers a message to the members of another node.
type ShareOffer struct {
	Ticket uint64 // identifies the offer
	Lineup uint64 // the addressee's OfferExchange.Lineup
	At     Position
}
