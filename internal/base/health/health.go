// Package health defines the problems that a node reports to its operators. The catalog declares
// each Kind of problem, and a node's Tracker knows which problems the node has now. The component
// that detects a problem also describes it, so no other package has to interpret an error's text.
//
// A component reports a problem in one of three ways:
//
//   - If events begin and end it, the component calls Tracker.Raise and Tracker.Clear.
//   - If it follows from the component's state, the component calls Tracker.AddSource.
//   - If it is the reason why the node refuses work, the component returns it in an Error.
//
// If the console can do what a hint advises, the hint gives the command in parentheses, as in
// "disconnect it (rocketmqtt clients disconnect ID)". The console shows a button instead.
package health

import (
	"cmp"
	"errors"
	"regexp"
	"strings"
)

// Problem is a condition that needs an operator's attention. It lasts as long as its cause.
type Problem struct {
	Name     string `json:"name" doc:"A stable identifier for the kind of problem, such as GrowingLag. docs/reference/problems.md lists them."`
	Text     string `json:"text" doc:"What the node observed. The wording can change between versions."`
	Response string `json:"response,omitempty" doc:"The beginning of an error response from a webhook's server. It may quote a payload, so only operators get it, in the API and in the console."`
	Hint     string `json:"hint,omitempty" doc:"A suggested remedy."`
	Link     string `json:"link,omitempty" doc:"The path of the console page that shows the details."`
	Critical bool   `json:"critical,omitempty" doc:"The node is not serving clients, or is not accepting messages."`

	Subject Subject `json:"subject,omitzero" doc:"The client, user, group or bridge that the text names. Absent if the problem is one of the node."`

	// summary is Text without the cause that WithCause has appended, or "" if there is no cause.
	summary string
}

// Subject is what a problem affects. If it affects several, this is the worst or the latest case.
type Subject struct {
	Kind  string `json:"kind" enum:"client,user,group,bridge" doc:"What name identifies."`
	Name  string `json:"name" doc:"The client ID, the user name, the filter of the group, or the name of the bridge or webhook. It is cut at 256 bytes."`
	User  string `json:"user,omitempty" doc:"The user name that a refused client has sent."`
	Cause string `json:"cause,omitempty" enum:"credentials,ban" doc:"Why the client was refused, if it is one of these reasons."`
	Topic string `json:"topic,omitempty" doc:"The topic or filter that was refused."`
}

// The values of Subject.Kind.
const (
	ClientSubject = "client"
	UserSubject   = "user"
	GroupSubject  = "group"
	BridgeSubject = "bridge"
)

// The values of Subject.Cause.
const (
	WrongCredentials = "credentials"
	Banned           = "ban"
)

// Is reports whether p is of the given kind.
func (p Problem) Is(k *Kind) bool { return p.Name == k.Name }

// WithCause returns p with a cause, such as the text of an error, appended to its text. It ignores
// an empty cause.
func (p Problem) WithCause(cause string) Problem {
	if cause != "" {
		p.summary = cmp.Or(p.summary, p.Text)
		p.Text += ": " + cause
	}
	return p
}

// WithoutPrivateCause returns p without its cause if its kind has Kind.PrivateCause. Only the node
// that detected the problem can do this, because JSON does not keep the cause apart.
func (p Problem) WithoutPrivateCause() Problem {
	if p.summary != "" && kindOf(p.Name).PrivateCause {
		p.Text, p.summary = p.summary, ""
	}
	return p
}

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

// About returns p with the given kind and name as its subject.
func (p Problem) About(kind, name string) Problem {
	p.Subject = Subject{Kind: kind, Name: name}
	return p
}

// plainName matches a name that no shell or command would take for anything else.
var plainName = regexp.MustCompile(`^\w[\w.@:-]{0,99}$`)

// Argument returns a name for the command in a hint. Clients choose their names, so an unusual one
// is left to the operator, who gets the placeholder instead.
func Argument(name, placeholder string) string {
	if plainName.MatchString(name) {
		return name
	}
	return placeholder
}

const hintSeparator = "; "

// Line formats p as "text; remedy", which is the format of the /readyz endpoint.
func (p Problem) Line() string {
	if p.Hint == "" {
		return p.Text
	}
	return p.Text + hintSeparator + p.Hint
}

// ParseLine is the inverse of Line, for a program that has only a node's text. The result has no
// name. If the text itself contains "; ", its end becomes a part of the hint.
func ParseLine(line string) Problem {
	text, hint, _ := strings.Cut(line, hintSeparator)
	return Problem{Text: text, Hint: hint}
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
