package session

import (
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/will"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A connection whose client ID was unknown may be the return of a program whose will is held under
// another ID; see will/held.go. It withdraws that will as early as possible, so that neither a slow
// store nor a second crash can bring the will back.
//
// The connection counts as the return only while it is open. If it ends before the withdrawn will
// would have been published, that will is put back into its session.

// returnState says who may start a withdrawal for a connection.
type returnState uint8

const (
	returnRuledOut  returnState = iota // nobody; one may be in flight or done
	returnUnchecked                    // the reader goroutine, so that the first packets wait
	returnPossible                     // the periodic search
)

// noteUnknownID is called before CONNACK if the client has a will, and its ID had no session.
func (c *Client) noteUnknownID() {
	if !c.m.wills.IsHeld(c.id) {
		c.setReturnState(returnUnchecked)
	}
}

func (c *Client) setReturnState(s returnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asReturn = s
}

// maxWithdrawals limits the withdrawals that the periodic search runs concurrently.
const maxWithdrawals = 1024

// withdrawnWills has the wills that open connections have withdrawn, until their due times.
type withdrawnWills struct {
	mu       sync.Mutex // a leaf lock
	byClient map[*Client]*will.Withdrawn
}

func (w *withdrawnWills) add(c *Client, withdrawn *will.Withdrawn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byClient == nil {
		w.byClient = map[*Client]*will.Withdrawn{}
	}
	w.byClient[c] = withdrawn
}

func (w *withdrawnWills) take(c *Client) *will.Withdrawn {
	w.mu.Lock()
	defer w.mu.Unlock()
	withdrawn := w.byClient[c]
	delete(w.byClient, c)
	return withdrawn
}

func (w *withdrawnWills) prune(now int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.byClient, func(_ *Client, withdrawn *will.Withdrawn) bool { return withdrawn.DueAt <= now })
	if len(w.byClient) == 0 {
		w.byClient = nil // a map never shrinks
	}
}

// watchHeldWills starts the periodic search for the connections that began before this node knew of
// their held wills. After a crash in a cluster, those are most of them. It returns after the first
// search, which must precede the publication of any will.
func (m *Manager) watchHeldWills() {
	if m.opts.WillGrace == 0 {
		return
	}
	slots := make(chan struct{}, maxWithdrawals)
	m.findReturns(slots)
	m.stopped.Go(func() { m.everyInterval(func() { m.findReturns(slots) }) })
}

func (m *Manager) findReturns(slots chan struct{}) {
	m.withdrawn.prune(m.now())
	// A shutdown holds the wills of all its clients, and leaves no connection to withdraw one.
	if m.disconnected.Load() || !m.wills.ScanHeld() {
		return
	}
	for _, c := range m.allClients() {
		own := c.beginWithdrawal(returnPossible)
		if own == nil {
			continue
		}
		select {
		case slots <- struct{}{}:
		case <-m.stop:
			return
		}
		go func() {
			c.withdrawHeldWill(own)
			<-slots
		}()
	}
}

// awaitWithdrawal is called after CONNACK, and delays the client's first packets until its held
// will is gone. After a timeout, the withdrawal continues in the background.
func (c *Client) awaitWithdrawal() {
	own := c.beginWithdrawal(returnUnchecked)
	if own == nil {
		return
	}
	done := make(chan struct{})
	go func() {
		c.withdrawHeldWill(own)
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(will.WithdrawalTimeout):
	}
}

// beginWithdrawal returns the connection's own will if the connection is in the given state, and a
// held will matches it. The caller must then call withdrawHeldWill.
func (c *Client) beginWithdrawal(from returnState) *store.Will {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.asReturn != from || !c.isLive() || c.will == nil {
		return nil
	}
	if !c.m.wills.MayWithdraw(c.principal, c.will, c.acceptedAt) {
		c.asReturn = returnPossible
		return nil
	}
	c.asReturn = returnRuledOut
	return c.will
}

func (c *Client) withdrawHeldWill(own *store.Will) {
	withdrawn := c.m.wills.Withdraw(c.principal, own, c.acceptedAt)
	if withdrawn == nil {
		c.setReturnState(returnPossible)
		return
	}

	c.m.log.Info("a client has returned under a new client ID; withdrew its old will", "client", c.id, "old", withdrawn.Client,
		"topic", own.Topic)
	c.m.withdrawn.add(c, withdrawn)
	if c.hasEnded() { // Closed may have run already
		c.settleWithdrawnWill()
	}
}

// settleWithdrawnWill is called when the connection has ended. It puts back the will that the
// connection has withdrawn, unless the program is expected to return once more. The connection's
// own will then stands for the old one, because the next connection can cancel only one of them.
func (c *Client) settleWithdrawnWill() {
	withdrawn := c.m.withdrawn.take(c)
	if withdrawn == nil || withdrawn.Will == nil || withdrawn.DueAt <= c.m.now() {
		return
	}

	willAt, inGrace := c.willAtEnd()
	c.mu.Lock()
	isExpectedBack := inGrace || c.expiry != 0 || c.ending.Code == mqtt.SessionTakenOver
	c.mu.Unlock()
	if willAt != 0 && isExpectedBack {
		return
	}

	go func() { // the connection's own will must not wait for this
		if err := c.m.putBack(withdrawn); err != nil && !errors.Is(err, store.ErrClosed) {
			c.m.log.Error("failed to put back a withdrawn will; dropping it", "client", withdrawn.Client, "err", err)
		}
	}()
}

// putBack makes a withdrawn will a held will again, unless its client has been back since.
func (m *Manager) putBack(w *will.Withdrawn) error {
	own := m.holdOfflineID(w.Client)
	if own == nil {
		return nil
	}
	defer m.forget(own)

	// A session that held only the will expires once that is withdrawn, on any node.
	const attempts = 3
	for range attempts {
		if err := m.tryPutBack(w); !errors.Is(err, store.ErrTakenOver) {
			return err
		}
	}
	return nil // the client is connected to another node
}

func (m *Manager) tryPutBack(w *will.Withdrawn) error {
	// The revision keeps this from taking over a client that has connected to another node.
	revision, err := m.opts.Store.Revision(w.Client)
	if err != nil {
		return err
	}
	before, err := m.opts.Store.Load(w.Client)
	if err != nil || hasBeenBack(before, w.Principal) {
		return err
	}

	connect := &store.Change{Kind: store.Connect, Client: w.Client, Principal: w.Principal, Will: w.Will, Revision: revision}
	if before != nil {
		connect.Expiry = before.Expiry
	}
	s, err := m.connectOver(before, connect)
	switch {
	case err != nil:
		return err
	case before == nil:
		s = &store.Session{Client: w.Client}
	case s == nil: // the session had expired, so the new one only holds the will
		m.groups.Forget(before)
		s = &store.Session{Client: w.Client}
	default:
		s.Expiry, s.ExpiresAt = before.Expiry, before.ExpiresAt
	}

	// The program may be back already, so the periodic search must find the will before it is due.
	s.WillAt, s.Stopped = max(w.DueAt, m.now()+2*m.opts.Limits.ProgressInterval.Milliseconds()), true
	if s.Expiry != neverExpires { // an earlier expiry would make the will due early
		s.ExpiresAt = max(s.ExpiresAt, s.WillAt)
	}
	return m.change(m.restoringDetach(s))
}

// hasBeenBack reports whether a session, which may be nil, shows a connection after the one whose
// will was withdrawn.
func hasBeenBack(s *store.Session, principal string) bool {
	return s != nil && (s.Principal != principal || s.Will != nil || s.ConnectedElsewhere || (!s.Stopped && !s.Connected))
}
