//go:build !race

package sessionlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// searchCluster is two nodes on the log of a world. It serves many runs, one after the other.
type searchCluster struct {
	*world
	nodes [2]*searchNode
	// observer reads each record as soon as it is stored, and never writes.
	observer *node
	run      *searchRun
	clients  int // the number of client IDs tried so far

	// calls holds the callbacks that the sessions are waiting for. They are made one at a time, so
	// that the steps alone decide what happens, and Go's scheduler does not.
	calls []func()
	// willCalls holds the attempts to publish a will, which come after the other calls.
	willCalls []func()
	isReading bool // the test's own goroutine is running Core.Read
}

// searchQueue is the queue of all client IDs in the search.
const searchQueue = 0

func newSearchCluster(t *testing.T) *searchCluster {
	t.Helper()
	sc := &searchCluster{world: newWorld(t, 2)}
	for i := range sc.nodes {
		sc.nodes[i] = sc.startSessions(i, sc.world.nodes[i])
	}
	sc.observer = sc.open(vfs.NewMem())
	sc.read(sc.observer)
	return sc
}

// newClientID returns an ID that the nodes have not seen.
func (sc *searchCluster) newClientID() string {
	for {
		sc.clients++
		if id := userName(heir) + ":" + strconv.Itoa(sc.clients); QueueOf(id, worldQueues) == searchQueue {
			return id
		}
	}
}

// settleSessions returns when all sessions are waiting for the log or for their clients.
func (sc *searchCluster) settleSessions() {
	for hasSlept := false; ; {
		synctest.Wait()
		var call func()
		switch {
		case len(sc.calls) > 0:
			call, sc.calls = sc.calls[0], sc.calls[1:]
		case len(sc.willCalls) > 0:
			call, sc.willCalls = sc.willCalls[0], sc.willCalls[1:]
		case !hasSlept && sc.run.hasConnectInProgress(): // it may be polling
			time.Sleep(store.MaxWillPoll)
			hasSlept = true
			continue
		default:
			return
		}
		call()
		hasSlept = false
	}
}

// restart replaces a crashed node with a new process on the same disk.
func (sc *searchCluster) restart(i int) {
	sc.nodes[i].stopSessions()
	sc.nodes[i] = sc.startSessions(i, sc.start(sc.nodes[i].fs))
}

func (sc *searchCluster) close() {
	for _, n := range sc.nodes {
		n.stopSessions()
	}
}

// searchNode is one process. It takes the place of package rocketmq/sessions, as the store.Store
// between a session.Manager and a Core. The Manager has no messages to store apart from wills.
type searchNode struct {
	store.Log
	store.Sessions
	store.HeldWills
	store.Shares
	store.Retained
	store.Delays

	*node
	cluster *searchCluster
	name    int
	manager *session.Manager
	events  store.Events

	// The Manager's periodic searches wait for these, so that each of them is a step.
	expiryTurn, willTurn chan struct{}
	stopped              chan struct{}

	connecting chan connectResult // receives the result of the call to Connect that is waiting
	changes    []*store.ErrorFunc // the calls to Change that are waiting
	// answers describes what the store has told the work in progress, and thus stands for the
	// variables of the Manager's goroutines.
	answers []byte
	wills   int // the number of wills in flight
}

// endlessGrace keeps the wills of a crashed node waiting until the step doEndGrace.
const endlessGrace = 100 * 365 * 24 * time.Hour

type anyUser struct{}

func (anyUser) Authenticate(r *auth.Request) (auth.Identity, auth.Result) {
	return auth.Identity{Principal: r.Username}, auth.Allowed
}

func (sc *searchCluster) startSessions(name int, process *node) *searchNode {
	n := &searchNode{
		node: process, cluster: sc, name: name,
		expiryTurn: make(chan struct{}), willTurn: make(chan struct{}), stopped: make(chan struct{}),
	}
	n.delaying = true
	n.c.opts.Taken, n.c.opts.Orphaned = n.notifyTaken, n.notifyTaken
	n.c.opts.HandoffTimeout = time.Millisecond // only the step doForce checks it

	var err error
	n.manager, err = session.New(session.Options{
		Store: n, Router: router.New(), Auth: anyUser{}, Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return sc.now },
		Capabilities: session.Capabilities{Will: true}, Limits: session.Limits{ProgressInterval: store.MaxWillPoll, Readers: 1},
		Listeners: map[string]*session.Listener{userName(heir): {Binding: auth.BindPrefix}},
	})
	check(sc.t, err)
	return n
}

// stopSessions ends the process and its goroutines.
func (n *searchNode) stopSessions() {
	close(n.stopped)
	n.stop(n.cluster.t)
	n.manager.Disconnect(context.Background(), 0)
	n.cluster.settleSessions()
	for len(n.changes) > 0 { // the Core has lost it, which is a finding
		n.complete(n.changes[0], store.ErrClosed)
		n.cluster.settleSessions()
	}
	check(n.cluster.t, n.manager.Close(context.Background()))
}

func (n *searchNode) chain() *chain { return n.c.chains[n.cluster.run.client] }

// inTurn makes a callback when nothing else runs. Between the callbacks of one Read, the sessions
// get as far as they can.
func (n *searchNode) inTurn(call func()) {
	sc := n.cluster
	if !sc.isReading {
		sc.calls = append(sc.calls, call)
		return
	}
	sc.isReading = false
	call()
	synctest.Wait()
	sc.isReading = true
}

func (n *searchNode) notifyTaken(client string) {
	n.inTurn(func() {
		n.cluster.run.noteTaken(n)
		n.events.OwnerChanged(client)
	})
}

func (n *searchNode) Start(e store.Events)              { n.events = e }
func (n *searchNode) Accepting() error                  { return nil }
func (n *searchNode) Failed() <-chan struct{}           { return nil }
func (n *searchNode) Err() error                        { return nil }
func (n *searchNode) Close() error                      { return nil }
func (n *searchNode) Clustered() bool                   { return true }
func (n *searchNode) QueuesQoS0() bool                  { return false }
func (n *searchNode) Queues(string) []store.Queue       { return nil }
func (n *searchNode) CountSessions() int64              { return n.c.Tally().Persistent() }
func (n *searchNode) Usage() *store.Usage               { return &n.c.Tally().Usage }
func (n *searchNode) CountDelayed() (count, size int64) { return 0, 0 }
func (n *searchNode) TakeEarliest() int64               { return math.MaxInt64 }
func (n *searchNode) OwnsPartition(int) bool            { return false }

func (n *searchNode) Revision(client string) (uint64, error) { return n.c.Revision(client) }

func (n *searchNode) EarlierWills(client string) ([]store.PendingWill, error) {
	return n.c.EarlierWills(client)
}

func (n *searchNode) Announce(client, principal string) {
	n.cluster.run.noteRequest(n)
	n.cluster.run.noteAnnounced(n.name)
	n.c.Announce(client, principal)
}

func (n *searchNode) Gone(client string) { n.c.Gone(client) }

func (n *searchNode) Load(client string) (*store.Session, error) {
	s, err := n.c.Load(client)
	n.noteAnswer(s, err)
	return s, err
}

func (n *searchNode) ConnectedAs(client string) (principal string, connected bool, err error) {
	principal, connected, err = n.c.ConnectedAs(client)
	if connected && n.cluster.run.users&(1<<heir) != 0 { // only an heir acts on it
		n.answers = append(n.answers, principal...)
	}
	return principal, connected, err
}

func (n *searchNode) noteAnswer(s *store.Session, err error) {
	n.answers = append(n.answers, boolByte(s != nil), boolByte(err != nil))
	if s != nil {
		n.answers = append(append(n.answers, s.Principal...),
			boolByte(s.Connected), boolByte(s.ConnectedElsewhere), boolByte(s.Will != nil), boolByte(s.Expiry != 0))
	}
}

func (n *searchNode) Change(c *store.Change, done store.Completion, token uint64) {
	if done == nil {
		n.c.Change(c, nil, 0)
		return
	}
	waiting := new(store.ErrorFunc(func(err error) { done.Appended(token, store.Position{Offset: -1}, err) }))
	n.changes = append(n.changes, waiting)
	n.c.Change(c, store.ErrorFunc(func(err error) { n.inTurn(func() { n.complete(waiting, err) }) }), 0)
}

func (n *searchNode) complete(change *store.ErrorFunc, err error) {
	i := slices.Index(n.changes, change)
	if i < 0 {
		n.cluster.run.fail("a change is completed twice")
		return
	}
	n.changes = slices.Delete(n.changes, i, i+1)
	(*change)(err)
}

func (n *searchNode) Connect(c *store.Change) (*store.Session, error) {
	offline, err := n.c.LoadOffline(c.Client)
	if err != nil {
		return nil, err
	}
	n.cluster.run.noteRequest(n)
	done := make(chan connectResult, 1)
	n.connecting = done
	n.c.Connect(c, func(old *store.Session, err error) {
		n.inTurn(func() { done <- connectResult{old: old, err: err} })
	})
	r := <-done
	n.connecting = nil

	if r.old != nil && offline != nil && !offline.Connected {
		r.old.Will, r.old.WillAt, r.old.Expiry, r.old.ExpiresAt = offline.Will, offline.WillAt, offline.Expiry, offline.ExpiresAt
		r.old.Connected, r.old.Stopped = false, offline.Stopped
	}
	n.noteAnswer(r.old, r.err)
	return r.old, r.err
}

// timeOut ends the call to Connect that is waiting.
func (n *searchNode) timeOut() {
	if n.c.Abandon(n.cluster.run.client) {
		n.connecting <- connectResult{err: fmt.Errorf("timed out: %w", store.ErrUnavailable)}
	}
}

// afterGraces returns a time at which any node may remove a session or claim a will that is due
// now.
func (n *searchNode) afterGraces() time.Time { return n.cluster.now.Add(max(ownerGrace, expiryGrace)) }

func (n *searchNode) Expired(time.Time, int) ([]string, error) {
	select {
	case <-n.expiryTurn:
		return n.listExpired(), nil
	case <-n.stopped:
		return nil, nil
	}
}

func (n *searchNode) listExpired() []string {
	clients, err := n.c.Expired(n.afterGraces(), math.MaxInt)
	check(n.cluster.t, err)
	return slices.DeleteFunc(clients, func(client string) bool { return client != n.cluster.run.client })
}

func (n *searchNode) PendingWills(time.Time, string, int) ([]store.PendingWill, string, error) {
	select {
	case <-n.willTurn:
		due := n.listDueWills()
		return due[:min(1, len(due))], "", nil // several would race with each other
	case <-n.stopped:
		return nil, "", nil
	}
}

func (n *searchNode) listDueWills() []store.PendingWill {
	due, _, err := n.c.PendingWills(n.afterGraces(), "", math.MaxInt)
	check(n.cluster.t, err)
	return slices.DeleteFunc(due, func(w store.PendingWill) bool { return w.Client != n.cluster.run.client })
}

// Append publishes a will in the same steps as sessions.Keeper.AppendWill. The message is stored as
// soon as the claim is confirmed.
func (n *searchNode) Append(m *store.Message, done store.Completion, token uint64) {
	client, id, r := m.Client, m.WillID, n.cluster.run
	owner := r.ownerOfWill(m.Payload)
	end := func(err error) {
		n.wills--
		n.inTurn(func() { done.Appended(token, store.Position{}, err) })
	}
	publish := func(claim Claim) store.ErrorFunc {
		return func(err error) {
			got, mine, _, failed := n.c.WillStatus(client, id)
			if err := errors.Join(err, failed); err != nil || !mine || got != claim {
				end(err)
				return
			}
			r.noteWillPublished(owner)
			n.c.WillSent(client, id, store.ErrorFunc(end))
		}
	}

	n.wills++
	n.cluster.willCalls = append(n.cluster.willCalls, func() {
		before, _, ok, err := n.c.WillStatus(client, id)
		switch claim := (Claim{Since: 1}); {
		case err != nil || !ok:
			end(err)
		case before == claim && owner.willPublished: // the search at the claimed position finds it
			n.c.WillSent(client, id, store.ErrorFunc(end))
		default:
			n.c.ClaimWill(client, id, before, claim, publish(claim))
		}
	})
}
