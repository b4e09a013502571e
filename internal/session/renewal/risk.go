package renewal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/textutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The reasons why a backlog is not renewed, apart from failures.
var (
	errTooLarge    = errors.New("its backlog is too large to be stored again")
	errVolume      = errors.New("the backlogs that have been stored again use up their total limit")
	errConnected   = errors.New("it is connected, but has not received them")
	errNotASession = errors.New("only the backlogs of offline clients are stored again")

	errGroupMessage = errors.New("it has yet to receive a group's QoS 2 message, which is not stored again")
)

const (
	// maxSearchPages ends the search for a pending message among those that have expired.
	maxSearchPages  = 1000
	searchPageBytes = 16 << 10

	// maxListed is the number of problems for each kind of recipient. The log names up to maxLogged
	// recipients per round.
	maxListed = 5
	maxLogged = 1000

	// A recipient that cannot be examined may have no backlog. It becomes a problem only once this
	// has lasted for a part of the retention period, which is about an hour by default.
	unknownPerPeriod = 64
)

// risk is an old backlog that has not been renewed.
type risk struct {
	cause     error
	deletedAt time.Time // the earliest time at which RocketMQ deletes a message, or zero if unknown
	since     time.Time
	isLogged  bool
}

// noteRisk is called for a recipient that has not been renewed. It is not at risk unless it has an
// old message, so an idle group and a client that has returned and caught up are forgotten.
func (ro *round) noteRisk(ctx context.Context, name recipient, cause error) {
	earlier := ro.risks[name]

	// What changes under a renewal is usually the session of a client that has just returned.
	var deletedAt time.Time
	if !errors.Is(cause, store.ErrTakenOver) && !errors.Is(cause, errInterleaved) {
		var err error
		deletedAt, err = ro.findDeletion(ctx, name)
		if err == nil && deletedAt.IsZero() {
			return
		}
		if err != nil {
			cause, deletedAt = err, earlier.deletedAt
		}
	}

	ro.mu.Lock()
	defer ro.mu.Unlock()
	ro.found[name] = risk{cause: cause, deletedAt: deletedAt, since: cmp.Or(earlier.since, ro.now), isLogged: earlier.isLogged}
}

// findDeletion returns when RocketMQ may first delete an old message that the recipient would still
// get at that time. The result is zero if there is no such message.
func (ro *round) findDeletion(ctx context.Context, name recipient) (deletedAt time.Time, _ error) {
	s, isDispatched, err := ro.readerOf(name)
	err = cmp.Or(err, ctx.Err())
	if err != nil || s == nil {
		return deletedAt, err
	}
	missed, err := ro.open(s)
	if err != nil {
		return deletedAt, err
	}
	defer missed.Close()

	for messages, err := range ro.partsOf(ctx, missed, isDispatched) {
		var at time.Time
		if err == nil {
			at, err = ro.firstDeletion(messages, s.ExpiresAt)
		}
		if err != nil {
			return time.Time{}, err
		}
		if !at.IsZero() && (deletedAt.IsZero() || at.Before(deletedAt)) {
			deletedAt = at
		}
	}
	return deletedAt, nil
}

// readerOf returns the session of a recipient, or nil. A group reads like an unrestricted session
// with its filter, apart from the messages that satisfy isDispatched.
func (ro *round) readerOf(name recipient) (s *store.Session, isDispatched func(*store.Record) bool, err error) {
	if !name.isGroup {
		s, err = ro.load(name.name)
		return s, func(*store.Record) bool { return false }, err
	}

	group, err := ro.opts.SessionLog.WholeShare(name.name)
	if err != nil || group == nil {
		return nil, nil, err
	}
	_, filter, _, err := topic.ParseShare(name.name)
	s = &store.Session{Principal: store.AnyUser, Subscriptions: []store.Subscription{
		{Filter: filter, QoS: 1, Start: (*store.UnitCursors)(&group.At).Lowest(), Since: group.Since},
	}}
	for _, at := range group.Redo {
		s.Inflight = append(s.Inflight, store.Inflight{At: at})
	}
	return s, group.HasDispatched, err
}

type messages = iter.Seq2[*store.Record, error]

// partsOf returns the parts of a backlog that may be old. Each yields its oldest message first.
func (ro *round) partsOf(ctx context.Context, missed *session.Missed, isDispatched func(*store.Record) bool) iter.Seq2[messages, error] {
	return func(yield func(messages, error) bool) {
		for _, in := range missed.Inflight {
			old, err := ro.ages.isOld(in.At)
			if isAging(in) && (old || err != nil) && !yield(missed.Unacknowledged(ctx, []store.Inflight{in}), err) {
				return
			}
		}
		if !yield(missed.ImportedBacklog(ctx), nil) {
			return
		}

		for i := range missed.Queues() {
			scan, err := missed.Scan(i)
			if err == nil {
				var age *queueAge
				age, err = ro.ages.of(scan.From.Queue)
				scan.To, scan.PageBytes, scan.MaxPages = min(scan.To, age.oldBelow), searchPageBytes, maxSearchPages
			}
			unsent := func(yield func(*store.Record, error) bool) {
				for rec, err := range scan.Records(ctx) {
					isPending := err != nil
					if err == nil && !isDispatched(rec) {
						_, _, isPending = missed.Unsent(rec)
					}
					if isPending && !yield(rec, err) {
						return
					}
				}
			}
			if !yield(unsent, err) {
				return
			}
		}
	}
}

// firstDeletion is findDeletion for one part of a backlog, whose session has the given ExpiresAt.
func (ro *round) firstDeletion(all messages, sessionExpires int64) (time.Time, error) {
	for rec, err := range all {
		// What counts for the message of a carrier is when the carrier was stored.
		stored := rec
		if err == nil && rec.Carried {
			stored = new(store.Record)
			*stored, err = ro.opts.Store.Get(rec.Position)
		}
		switch {
		case errors.Is(err, store.ErrExpired), errors.Is(err, store.ErrPageLimit):
			continue
		case err != nil:
			return time.Time{}, err
		}

		at := time.UnixMilli(stored.Order.Time).Add(ro.retention)
		expiresFirst := func(expires int64) bool { return expires != 0 && expires <= max(at.UnixMilli(), ro.now.UnixMilli()) }
		switch {
		case stored.Order.Time >= ro.ages.cutoff || expiresFirst(sessionExpires):
			return time.Time{}, nil
		case !expiresFirst(rec.Expires):
			return at, nil
		}
	}
	return time.Time{}, nil
}

// describeRisks logs the new risks, and returns problems for the most urgent ones.
func (ro *round) describeRisks() (problems []health.Problem) {
	names := slices.Collect(maps.Keys(ro.found))
	names = slices.DeleteFunc(names, func(name recipient) bool {
		r := ro.found[name]
		return r.deletedAt.IsZero() && ro.now.Sub(r.since) < ro.retention/unknownPerPeriod
	})
	slices.SortFunc(names, func(a, b recipient) int {
		return cmp.Or(ro.found[a].deletedAt.Compare(ro.found[b].deletedAt), strings.Compare(a.name, b.name))
	})

	logged, counts, last := 0, map[string]int{}, map[string]int{}
	for _, name := range names {
		r := ro.found[name]
		p := ro.describe(name, r)
		if !r.isLogged && logged < maxLogged {
			ro.opts.Log.Warn("RocketMQ is going to delete pending messages", "detail", p.Text, "hint", p.Hint)
			r.isLogged, logged = true, logged+1
			ro.found[name] = r
		}

		kind := p.Subject.Kind
		counts[kind]++
		if counts[kind] <= maxListed {
			last[kind], problems = len(problems), append(problems, p)
		}
	}

	for kind, i := range last {
		if more := counts[kind] - maxListed; more > 0 {
			problems[i].Text += fmt.Sprintf(", and the log names %d more", more)
		}
	}
	return problems
}

func (ro *round) describe(name recipient, r risk) health.Problem {
	const maxName = 256
	kind, subject := health.ClientSubject, textutil.Truncate(name.name, maxName)
	label, remedy := fmt.Sprintf("client %q", subject), "let it catch up, or delete its session"
	if name.isGroup {
		kind, label, remedy = health.GroupSubject, fmt.Sprintf("group %q", subject), "start or add members"
	} else if store.KindOf(name.name).IsConsumer() {
		kind, subject = health.BridgeSubject, strings.TrimPrefix(subject, store.ConsumerPrefix)
		label, remedy = store.ConsumerLabel(subject), "let it catch up"
	}

	text := "failed to check whether RocketMQ is about to delete pending messages of " + label
	if !r.deletedAt.IsZero() {
		at := ro.opts.Sessions.Clock().ToWall(r.deletedAt.UnixMilli())
		text = fmt.Sprintf("from %s, RocketMQ deletes pending messages of %s", at.UTC().Format("2006-01-02 15:04 MST"), label)
	}
	cause := r.cause.Error()
	switch limits := &ro.opts.Limits; {
	case errors.Is(r.cause, errTooLarge):
		cause += fmt.Sprintf(" (over %d messages or %d MB)", limits.Messages, limits.Bytes>>20)
	case !slices.Contains([]error{errVolume, errConnected, errNotASession, errGroupMessage}, r.cause):
		remedy = "fix the cause, after which the node tries again"
	}
	return health.BacklogExpiring.New(text).WithCause(cause).About(kind, subject).
		WithHint(remedy + "; to gain time, raise fileReservedTime on the brokers")
}
