// Package health defines the problems that a node reports to its operators. The catalog declares
// each Kind of problem, and a node's Tracker knows which problems the node has now. The component
// that detects a problem also describes it, so no other package has to interpret an error's text.
//
// A component reports a problem in one of three ways:
//
//   - If events begin and end it, the component calls Tracker.Raise and Tracker.Clear.
//   - If it follows from the component's state, the component calls Tracker.AddSource.
//   - If it is the reason why the node refuses work, the component returns it in an Error.
package health

import "errors"

// Problem is a condition that needs an operator's attention. It lasts as long as its cause.
type Problem struct {
	Name     string `json:"name" doc:"A stable identifier for the kind of problem, such as GrowingLag. docs/operate/troubleshooting.md lists them."`
	Text     string `json:"text" doc:"What the node observed. The wording can change between versions."`
	Response string `json:"response,omitempty" doc:"The beginning of an error response from a webhook's server. It may quote a payload, so only operators get it, in the API and in the console."`
	Hint     string `json:"hint,omitempty" doc:"A suggested remedy."`
	Link     string `json:"link,omitempty" doc:"The path of the console page that shows the details."`
	Critical bool   `json:"critical,omitempty" doc:"The node is not serving clients, or is not accepting messages."`
}

// Is reports whether p is of the given kind.
func (p Problem) Is(k *Kind) bool { return p.Name == k.Name }

// WithHint returns p with a remedy that is more specific than the catalog's. It ignores an empty
// hint.
func (p Problem) WithHint(hint string) Problem {
	if hint != "" {
		p.Hint = hint
	}
	return p
}

// WithLink returns p with a link to the console page of its subject.
func (p Problem) WithLink(link string) Problem {
	p.Link = link
	return p
}

// Line formats p as "text; remedy", which is the format of the /readyz endpoint.
func (p Problem) Line() string {
	if p.Hint == "" {
		return p.Text
	}
	return p.Text + "; " + p.Hint
}

// Lines returns the Line of each problem.
func Lines(problems []Problem) (lines []string) {
	for _, p := range problems {
		lines = append(lines, p.Line())
	}
	return lines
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
