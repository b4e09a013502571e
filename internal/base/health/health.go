// Package health defines the problems that a node reports to its operators. The component that
// detects a problem also describes it, so no other package has to interpret an error's text.
package health

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Problem is a condition that needs an operator's attention. It lasts as long as its cause.
type Problem struct {
	Name     string `json:"name" doc:"A stable identifier for the kind of problem, such as GrowingLag. docs/operate/troubleshooting.md lists them."`
	Text     string `json:"text" doc:"What the node observed. The wording can change between versions."`
	Response string `json:"response,omitempty" doc:"The beginning of an error response from a webhook's server. It may quote a payload, so only operators get it, in the API and in the console."`
	Hint     string `json:"hint,omitempty" doc:"A suggested remedy."`
	Link     string `json:"link,omitempty" doc:"The path of the console page that shows the details."`
	Critical bool   `json:"critical,omitempty" doc:"The node is not serving clients, or is not accepting messages."`
}

// NotReady names the problem of a node that is not ready, if its cause has no name of its own.
const NotReady = "NotReady"

// Line formats p as "text; remedy", which is the format of the /readyz endpoint.
func (p Problem) Line() string {
	if p.Hint == "" {
		return p.Text
	}
	return p.Text + "; " + p.Hint
}

// ParseLine is the inverse of Problem.Line.
func ParseLine(name, line string) Problem {
	text, hint, _ := strings.Cut(line, "; ")
	return Problem{Name: name, Text: text, Hint: hint}
}

// Error is an error that carries a Problem.
type Error struct {
	Problem Problem
	Err     error // the underlying error, if any
}

func (e *Error) Error() string { return e.Problem.Line() }

// Unwrap returns the underlying error.
func (e *Error) Unwrap() error { return e.Err }

// Of returns the Problem that err carries. If it carries none, Of returns fallback with the error's
// text.
func Of(err error, fallback Problem) Problem {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Problem
	}
	fallback.Text = err.Error()
	return fallback
}

// Registry holds the problems that begin and end with an event, such as a failed reload. Keys must
// come from the configuration and never from clients, which bounds its size. The zero value is
// empty, and the methods are safe for concurrent use.
type Registry struct {
	mu  sync.Mutex
	all map[[2]string]Problem // by name and key
}

// Raise adds a problem, or replaces the one with the same name and key.
func (r *Registry) Raise(key string, p Problem) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		r.all = map[[2]string]Problem{}
	}
	r.all[[2]string{p.Name, key}] = p
}

// Clear removes the problem with the given name and key, if there is one.
func (r *Registry) Clear(name, key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.all, [2]string{name, key})
}

// ClearAll removes all problems with the given name.
func (r *Registry) ClearAll(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.all, func(_ [2]string, p Problem) bool { return p.Name == name })
}

// List returns the problems, sorted by name and key.
func (r *Registry) List() (all []Problem) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, key := range slices.SortedFunc(maps.Keys(r.all), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		all = append(all, r.all[key])
	}
	return all
}
