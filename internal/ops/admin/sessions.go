package admin

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Many sessions are deleted in two steps, each one page at a time. The operator selects them, and
// passes the selection back after confirming it. The node keeps nothing in between, and deletes no
// session that the operator has not counted, however the fleet changes in the meantime.

// concurrentDeletions lets the deletions share the store's syncs.
const concurrentDeletions = 128

// SessionQuery selects one page of the persistent sessions of clients.
type SessionQuery struct {
	Search       string `query:"search" doc:"A client ID prefix, or *text* to search for a substring."`
	User         string `query:"user" doc:"The name of the user who owns the session."`
	Subscription string `query:"subscription" doc:"A topic filter that the session subscribes to, as in GET /clients."`
	Offline      bool   `query:"offline" doc:"Only sessions whose client is not connected to any node."`
	After        string `query:"after" doc:"The value of next from the previous page."`
}

// SelectedSession is a session as it was when it was selected.
type SelectedSession struct {
	ID        string `json:"id" minLength:"1" doc:"The client ID."`
	Connected bool   `json:"connected,omitempty" doc:"The client was connected, so deleting the session disconnects it."`
	User      string `json:"user,omitempty" doc:"The user of a connected client. The session is deleted only if it still has this user."`
	Revision  string `json:"revision,omitempty" doc:"Identifies the state of an offline client's session. The session is deleted only if it is still in this state."`
}

// SessionSelection is one page of selected sessions.
type SessionSelection struct {
	Sessions []SelectedSession `json:"sessions" doc:"Up to 1,000 sessions in the order of their IDs. A page that is not the last one may be short or empty."`
	Next     string            `json:"next,omitempty" doc:"Pass this as after to get the next page. Absent on the last page."`
}

// SessionDeletion is the result of deleting selected sessions.
type SessionDeletion struct {
	Deleted    int      `json:"deleted" doc:"The number of sessions that were deleted."`
	Changed    int      `json:"changed" doc:"The number of sessions that were skipped because they have changed or ended since they were selected, usually because the client has connected."`
	Unanswered int      `json:"unanswered" doc:"The number of sessions whose client is connected to a node that gave no answer."`
	Notes      []string `json:"notes,omitempty" doc:"Sentences that name those nodes, and say whether they may have deleted the sessions."`
}

// SelectSessions returns a page of the matching sessions of all nodes. It leaves out the sessions
// of bridges, webhooks and an embedding program.
func (a *Admin) SelectSessions(q *SessionQuery) (*SessionSelection, error) {
	m, err := a.newClientMatcher(&ClientFilter{Search: q.Search, User: q.User, Subscription: q.Subscription, State: "persistent"})
	if err != nil {
		return nil, err
	}
	found, next, err := a.opts.Store.Clients(&store.ClientQuery{
		After: q.After, Prefix: m.prefix, Limit: MaxPageSize, WithFilters: q.Subscription != "", Deadline: time.Now().Add(searchTime),
	})
	if err != nil {
		return nil, storeError(err)
	}

	all := []SelectedSession{}
	for i := range found {
		e := a.storedEntry(&found[i])
		s := SelectedSession{ID: e.ID, Connected: e.State == Elsewhere || a.opts.Sessions.Client(e.ID) != nil}
		owner := store.Session{Client: e.ID, Principal: found[i].Principal}
		switch {
		case owner.Kind() != store.KindClient, q.Offline && s.Connected:
			continue
		case !strings.Contains(e.ID, m.substring), !m.matchesStored(&e, &found[i]):
			continue
		case s.Connected:
			s.User = e.User
		default:
			revision, err := a.opts.Store.Revision(e.ID)
			if err != nil {
				return nil, storeError(err)
			}
			s.Revision = strconv.FormatUint(revision, 10)
		}
		all = append(all, s)
	}

	// A page has to fit into the request to the node that its clients are connected to.
	page := firstThatFit(all, maxAskedListBytes)
	if len(page) < len(all) {
		next = page[len(page)-1].ID
	}
	return &SessionSelection{Sessions: page, Next: next}, nil
}

type deleteSessionsRequest struct {
	Sessions []SelectedSession `json:"sessions"`
}

var opDeleteSessions = remote[deleteSessionsRequest, SessionDeletion]{
	name: "sessions.delete", right: operator.Manage,
	run: func(a *Admin, ctx context.Context, in deleteSessionsRequest) (SessionDeletion, error) {
		done, moved, err := a.deleteSessions(ctx, in.Sessions)
		done.Changed += len(moved)
		a.auditDeletion(ctx, in.Sessions, &done, err)
		return done, err
	},
}

// DeleteSessions deletes sessions that SelectSessions has returned, unless they have changed since.
// This node deletes those of offline clients itself, so only connected clients need their nodes.
func (c *Cluster) DeleteSessions(ctx context.Context, sessions []SelectedSession) (SessionDeletion, error) {
	done, elsewhere, err := c.local.deleteSessions(ctx, sessions)
	if err == nil {
		c.deleteOnOwners(ctx, elsewhere, &done)
	}
	c.local.auditDeletion(ctx, sessions, &done, err)
	return done, err
}

func (a *Admin) auditDeletion(ctx context.Context, sessions []SelectedSession, done *SessionDeletion, err error) {
	subject := about(fmt.Sprintf("%d of %d", done.Deleted, len(sessions)))
	if len(sessions) > 0 {
		subject.text += fmt.Sprintf(", from %.100q to %.100q", sessions[0].ID, sessions[len(sessions)-1].ID)
	}
	// Other nodes report only how many they have deleted, so this is the selection.
	subject.target = newTarget(health.ClientSubject)
	for _, s := range sessions {
		subject.target.add(s.ID)
	}

	if err == nil && done.Unanswered > 0 {
		err = errors.New(strings.Join(done.Notes, " "))
	}
	a.audit(ctx, "delete sessions", subject, err)
}

// deleteOnOwners has other nodes delete their clients' sessions, and adds the results to done.
func (c *Cluster) deleteOnOwners(ctx context.Context, sessions []SelectedSession, done *SessionDeletion) {
	byOwner := map[uint64][]SelectedSession{}
	for _, s := range sessions {
		owner, known := c.ownerOf(s.ID)
		if !known { // the client has just left that node
			done.Changed++
			continue
		}
		byOwner[owner.id] = append(byOwner[owner.id], s)
	}

	for id, theirs := range byOwner {
		answers := opDeleteSessions.ask(ctx, c, []member{c.member(id)}, deleteSessionsRequest{theirs})
		done.Deleted += answers[0].value.Deleted
		done.Changed += answers[0].value.Changed
		if answers[0].err != nil {
			_, coverage := cover(1, answers)
			done.Unanswered += len(theirs)
			done.Notes = append(done.Notes, coverage.Note)
		}
	}
}

// deleteSessions deletes the sessions that need no other node, and returns those that do.
func (a *Admin) deleteSessions(ctx context.Context, sessions []SelectedSession) (SessionDeletion, []SelectedSession, error) {
	var (
		mu        sync.Mutex // the workers may outlive a timeout
		done      SessionDeletion
		elsewhere []SelectedSession
	)
	err := a.await(ctx, func(parent context.Context) error {
		workers, ctx := errgroup.WithContext(parent)
		workers.SetLimit(concurrentDeletions)
		for i := 0; i < len(sessions) && ctx.Err() == nil; i++ {
			workers.Go(func() error {
				deleted, err := a.deleteSession(ctx, &sessions[i])
				mu.Lock()
				defer mu.Unlock()
				switch {
				case errors.Is(err, store.ErrTakenOver):
					elsewhere = append(elsewhere, sessions[i])
				case err != nil:
					return err
				case deleted:
					done.Deleted++
				default:
					done.Changed++
				}
				return nil
			})
		}
		if err := errors.Join(workers.Wait(), parent.Err()); err != nil {
			return storeError(err)
		}
		return nil
	})
	mu.Lock()
	defer mu.Unlock()
	return done, elsewhere, err
}

// deleteSession returns store.ErrTakenOver if only another node can delete the session.
func (a *Admin) deleteSession(ctx context.Context, s *SelectedSession) (deleted bool, err error) {
	if !s.Connected {
		revision, _ := strconv.ParseUint(s.Revision, 10, 64) // no session has the revision 0
		return a.opts.Sessions.EndOfflineSession(s.ID, revision)
	}
	stored, err := a.opts.Store.Load(s.ID)
	if err != nil || stored == nil || stored.Expiry == 0 || stored.Kind() != store.KindClient || userOf(stored.Principal) != s.User {
		return false, err
	}
	return a.opts.Sessions.EndSession(ctx, s.ID)
}
