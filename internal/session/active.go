package session

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// An accepted client is either active or idle. Periodic tasks visit only the active ones, so that
// their cost does not grow with a fleet that does nothing.
//
// A checkpoint makes a client idle if isIdleLocked holds, and taking link.mu makes it active again.
// The state of an idle client therefore cannot change, and no code has to announce a change. Only
// work that becomes due without such a change, for example because time passes or the log advances,
// needs a condition in isIdleLocked.

// clientMutex is the type of link.mu.
type clientMutex struct {
	raw  sync.Mutex
	idle *Client // the client that it guards, or nil unless that client is idle
}

// Lock locks the client, and makes it active before the caller can change anything.
func (m *clientMutex) Lock() {
	m.raw.Lock()
	if c := m.idle; c != nil {
		c.m.active.wakeLocked(c)
	}
}

// Unlock unlocks the client.
func (m *clientMutex) Unlock() { m.raw.Unlock() }

// activeClients lists the active clients. A client stays active from the end of its connection
// until Manager.forget. Methods whose names end in Locked need the client's lock.
type activeClients struct {
	mu   sync.Mutex // a leaf lock; it also guards Client.activeAt
	list []*Client
	idle Snapshot // the sum of countLocked over the idle clients
}

// add adds a client that has just been accepted.
func (a *activeClients) add(c *Client) { a.insert(c, &Snapshot{}) }

// remove removes an ended client. It does nothing if the client was never accepted.
func (a *activeClients) remove(c *Client) { a.delete(c, &Snapshot{}) }

func (a *activeClients) wakeLocked(c *Client) {
	c.mu.idle = nil
	counts := c.countLocked()
	a.insert(c, &counts)
}

func (a *activeClients) makeIdleLocked(c *Client) {
	c.mu.idle = c
	counts := c.countLocked()
	a.delete(c, &counts)
}

// insert adds c to the list, and takes its counts out of the sum in the same step.
func (a *activeClients) insert(c *Client, counts *Snapshot) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.idle.addCounts(counts, -1)
	a.list = append(a.list, c)
	c.activeAt = int32(len(a.list))
}

// delete is the reverse of insert.
func (a *activeClients) delete(c *Client, counts *Snapshot) {
	a.mu.Lock()
	defer a.mu.Unlock()
	at, last := c.activeAt, len(a.list)-1
	if at == 0 {
		return
	}
	a.idle.addCounts(counts, 1)
	a.list[at-1], a.list[last].activeAt = a.list[last], at
	a.list[last], c.activeAt = nil, 0
	a.list = a.list[:last]
}

// appendTo appends the active clients to all. It also returns the counts of the other clients.
func (a *activeClients) appendTo(all []*Client) (_ []*Client, idle Snapshot) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return append(all, a.list...), a.idle
}

func (a *activeClients) contains(c *Client) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return c.activeAt != 0
}

// ActiveClients is like Clients, but may omit a network client that has no message to receive or to
// acknowledge. Its cost does not depend on the number of idle clients.
func (m *Manager) ActiveClients() []*Client {
	all, _ := m.active.appendTo(nil)
	return slices.DeleteFunc(all, func(c *Client) bool { return !c.isLive() })
}

// isIdleLocked reports whether the periodic tasks have nothing to do for the client, now or at any
// later time, as long as its state stays the same. A consumer is never idle, because it also keeps
// messages outside its session.
func (c *Client) isIdleLocked() bool {
	if !c.isLive() || c.consumer() != nil || c.hasBacklogLocked() || len(c.retained.replays) > 0 {
		return false
	}
	return c.holding() != holdsSession || c.out.progress.isSettledLocked()
}

// checkIdleClients visits the idle clients too, and panics if the checkpoint v must not skip one of
// them. It runs only in test binaries, so that every test of a broker checks isIdleLocked.
func (m *Manager) checkIdleClients(v []store.Position, now int64) {
	lowered := slices.Clone(v)
	for _, c := range m.allClients() {
		err := c.checkIdle(lowered, now)
		if err == nil && !slices.Equal(lowered, v) {
			err = fmt.Errorf("it lowers the checkpoint to %v", lowered)
		}
		if err != nil {
			invariant.Violated("checkpoint %v must not skip client %q: %v", v, c.id, err)
		}
	}
}

// checkIdle adds an idle client to the checkpoint v, and returns an error if that has any effect on
// the store or the client.
func (c *Client) checkIdle(v []store.Position, now int64) error {
	c.mu.raw.Lock() // does not make it active
	defer c.mu.raw.Unlock()
	if c.mu.idle == nil {
		if c.isLive() && !c.m.active.contains(c) {
			return errors.New("it is neither active nor idle")
		}
		return nil
	}
	if !c.isIdleLocked() {
		return errors.New("it has changed without its lock")
	}
	if c.holding() != holdsSession {
		return nil
	}

	progress, ended := c.out.progress, c.subs.ended.Len()
	if ch := c.out.progress.addToCheckpointLocked(v, now); ch != nil {
		return fmt.Errorf("it has to write %+v", ch)
	}
	if c.out.progress != progress {
		return fmt.Errorf("its progress changes from %+v to %+v", progress, c.out.progress)
	}
	c.out.retireEndedLocked()
	if c.subs.ended.Len() != ended {
		return errors.New("it has finished the backlog of an ended filter")
	}
	return nil
}
