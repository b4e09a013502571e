package health

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"
)

// Tracker knows the current problems of a node. It is safe for concurrent use.
type Tracker struct {
	*tracked
	closed bool // guarded by mu
}

// tracked is the state that a Tracker shares with its scopes.
type tracked struct {
	log *slog.Logger

	mu      sync.Mutex
	raised  map[problemID]raisedProblem // limited for each kind; see groups
	sources []source
}

type problemID struct{ name, key string }

type raisedProblem struct {
	Problem
	owner  *Tracker
	seen   time.Time // when it was last raised
	fields []any
}

type source struct {
	owner *Tracker
	group Group
	list  func() []Problem
}

// NewTracker returns a Tracker without problems. log may be nil.
func NewTracker(log *slog.Logger) *Tracker {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Tracker{tracked: &tracked{log: log, raised: map[problemID]raisedProblem{}}}
}

// Scope returns a Tracker for a component that can end before the node does, such as a store. It
// has the same problems as t, but is closed separately.
func (t *Tracker) Scope() *Tracker { return &Tracker{tracked: t.tracked} }

// Close silently removes the problems and sources that were added through t, and makes t ignore
// further ones. The requests that a closing component cancels therefore raise nothing.
func (t *Tracker) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	maps.DeleteFunc(t.raised, func(_ problemID, p raisedProblem) bool { return p.owner == t })
	t.sources = slices.DeleteFunc(t.sources, func(s source) bool { return s.owner == t })
}

// AddSource adds a function that computes problems of one group. It is called without a lock, and
// only when that group is listed, so that a health check does not wait for unrelated components.
func (t *Tracker) AddSource(g Group, list func() []Problem) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.sources = append(t.sources, source{owner: t, group: g, list: list})
	}
}

// Raise adds a problem, or replaces the one with the same kind and key. The key names the subject,
// such as an address or a file. A new problem is logged with the given slog fields and its hint,
// or ignored if its kind has reached the limit.
func (t *Tracker) Raise(key string, p Problem, fields ...any) {
	kind := kindOf(p.Name)
	warn := t.store(kind, key, raisedProblem{Problem: p, owner: t, seen: time.Now(), fields: fields})
	if warn && kind.Warning != "" {
		t.log.Warn(kind.Warning, append(slices.Clip(fields), "hint", p.Hint)...)
	}
}

func (t *Tracker) store(kind *Kind, key string, p raisedProblem) (warn bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}

	id := problemID{kind.Name, key}
	if _, known := t.raised[id]; !known {
		others := t.countLocked(kind)
		if others >= cmp.Or(groups[kind.group].limit, defaultLimit) {
			return false
		}
		warn = others == 0 || !kind.WarnOnce
	}
	t.raised[id] = p
	return warn
}

func (t *Tracker) countLocked(kind *Kind) (n int) {
	for id := range t.raised {
		if id.name == kind.Name {
			n++
		}
	}
	return n
}

// Clear removes a raised problem, if there is one, and logs that it is resolved.
func (t *Tracker) Clear(kind *Kind, key string) {
	id := problemID{kind.Name, key}
	t.mu.Lock()
	p, found := t.raised[id]
	delete(t.raised, id)
	t.mu.Unlock()

	if found {
		t.logResolved(p)
	}
}

// Observe takes the result of an operation that is repeated. A success clears p. A failure raises
// p, with err as its cause and as the last log field.
func (t *Tracker) Observe(err error, key string, p Problem, fields ...any) {
	if err == nil {
		t.Clear(kindOf(p.Name), key)
		return
	}
	t.Raise(key, p.WithCause(err.Error()), append(slices.Clip(fields), "err", err)...)
}

// Forget removes the raised problems of a kind, except for the given keys. It logs nothing, because
// it is for problems whose subject is gone rather than repaired.
func (t *Tracker) Forget(kind *Kind, except ...string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.raised, func(id problemID, _ raisedProblem) bool {
		return id.name == kind.Name && !slices.Contains(except, id.key)
	})
}

// Expire clears the problems that have outlived their Kind.TTL. A component that raises such
// problems must call it periodically.
func (t *Tracker) Expire() {
	var expired []raisedProblem
	t.mu.Lock()
	for id, p := range t.raised {
		if ttl := kindOf(id.name).TTL; ttl > 0 && time.Since(p.seen) > ttl {
			delete(t.raised, id)
			expired = append(expired, p)
		}
	}
	t.mu.Unlock()

	for _, p := range expired {
		t.logResolved(p)
	}
}

// logResolved repeats only the fields that name the subject, because the others are out of date.
func (t *Tracker) logResolved(p raisedProblem) {
	message := kindOf(p.Name).Resolved
	if message == "" {
		return
	}

	var subject []any
	for field := range slices.Chunk(p.fields, 2) {
		switch field[0] {
		case "broker", "address", "topic", "key":
			subject = append(subject, field...)
		}
	}
	t.log.Info(message, subject...)
}

// IsRaised reports whether the problem with this kind and key is raised. It calls no source.
func (t *Tracker) IsRaised(kind *Kind, key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, found := t.raised[problemID{kind.Name, key}]
	return found
}

// FirstRaised returns the raised problem of a kind that has the lowest key. It calls no source.
func (t *Tracker) FirstRaised(kind *Kind) (key string, p Problem, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range slices.SortedFunc(maps.Keys(t.raised), compareIDs) {
		if id.name == kind.Name {
			return id.key, t.raised[id].Problem, true
		}
	}
	return "", Problem{}, false
}

// List returns the problems of one group. Unless the group is sorted by text, the raised problems
// come first, by name and key, and the sources follow in the order in which they were added.
func (t *Tracker) List(g Group) (all []Problem) {
	t.mu.Lock()
	for _, id := range slices.SortedFunc(maps.Keys(t.raised), compareIDs) {
		if kindOf(id.name).group == g {
			all = append(all, t.raised[id].Problem)
		}
	}
	sources := slices.Clone(t.sources)
	t.mu.Unlock()

	for _, s := range sources {
		if s.group == g {
			all = append(all, s.list()...)
		}
	}

	if groups[g].byText {
		slices.SortFunc(all, func(a, b Problem) int { return cmp.Compare(a.Line(), b.Line()) })
		all = slices.Compact(all)
	}
	return all
}

func compareIDs(a, b problemID) int {
	return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.key, b.key))
}

// Public returns the problems that may be revealed without authentication.
func (t *Tracker) Public() (all []Problem) {
	for g := range groupCount {
		if groups[g].public {
			all = append(all, t.List(g)...)
		}
	}
	return all
}

// Report returns the complete list that operators see. It is never nil, which would be null in
// JSON.
//
// notReady is the result of the node's readiness check. An error comes first, as the critical
// problem, and replaces the other problems of its kind. measured holds the problems that the caller
// has derived from its own snapshot of the metrics, so that they agree with the values beside them.
func (t *Tracker) Report(notReady error, measured []Problem) []Problem {
	var current []Problem
	for g := range groupCount {
		current = append(current, t.List(g)...)
		for _, p := range measured {
			if kindOf(p.Name).group == g {
				current = append(current, p)
			}
		}
	}

	report := []Problem{}
	if notReady != nil {
		critical := Of(notReady, NotReady.New(""))
		critical.Critical = true
		critical.Hint = cmp.Or(critical.Hint, NotReady.Hint)
		report = append(report, critical)
		current = slices.DeleteFunc(current, func(p Problem) bool { return p.Name == critical.Name })
	}

	for _, p := range current {
		if required := kindOf(p.Name).OnlyWith; required == nil || containsAny(current, required) {
			report = append(report, p)
		}
	}
	return report
}

func containsAny(problems []Problem, kinds []*Kind) bool {
	return slices.ContainsFunc(problems, func(p Problem) bool { return slices.ContainsFunc(kinds, p.Is) })
}
