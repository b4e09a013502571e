package console

import "net/http"

// question is the data for the page that asks before a destructive action.
type question struct {
	Title  string
	Name   string // what the action applies to, if it has a name; may be controlled by a client
	Note   node   // what the operator should know first; may be nil
	Text   string // the consequences
	Button string
	Back   string // where to go instead
	Action string // the address to post to; by default that of the question itself
	Fields node   // inputs that the action needs; may be nil
}

// ask returns the page for a question. The action's parameters stay in the URL, because a browser
// rewrites the line breaks in form fields, which would change a client ID that contains one.
func ask(r *http.Request, q *question) (page, error) {
	if q.Action == "" {
		q.Action = r.URL.RequestURI()
	}
	return q, nil
}

func (q *question) render(isOperator bool) content {
	return content{title: q.Title, body: el("section.health.look.question",
		el("h1", q.Title), when(q.Name != "", el("p.name.subject", q.Name)), q.Note, el("p", q.Text),
		el("form.confirm", postTo(q.Action), q.Fields, confirmButtons(isOperator, q.Back, q.Button, operatorsOnly)),
	)}
}
