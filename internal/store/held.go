package store

import "time"

// HeldWills gives access to the held wills, which wait because their node has stopped or crashed.
// Their clients have not failed, and may return under new client IDs; see package session/will.
type HeldWills interface {
	// EachWillDue calls f for each session whose will is due by the given time, whether or not the
	// will is held. dueAt is Session.WillAt. f must not call the store.
	EachWillDue(by time.Time, f func(client string, dueAt int64)) error
	// HeldWill returns the will in a client's session, or nil if there is none or it is not held.
	HeldWill(client string) (*HeldWill, error)
	// WithdrawHeldWill removes a will without publishing it, also if it has left its session by
	// now. It waits until that is durable. It returns false if the will no longer exists or has
	// been claimed, so of several nodes that try, at most one succeeds. The caller must not publish
	// or withdraw the same will concurrently.
	WithdrawHeldWill(client string, id uint64) (withdrawn bool, err error)
}

// HeldWill describes a held will. Its times are in Unix milliseconds.
type HeldWill struct {
	Principal string
	Will      *Will
	DueAt     int64 // Session.WillAt
	Stopped   bool  // Session.Stopped; false if the node crashed
	// LostAt is when the will's node wrote its last heartbeat or, if it stopped, a time that is not
	// before the end of the connection. It is 0 if the store knows only that this was before the
	// startup of this node.
	LostAt int64
}
