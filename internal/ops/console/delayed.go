package console

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

type delayedPage struct {
	admin.DelayedSelector
	*admin.DelayedPage
	After string
}

func delayedSelector(r *http.Request) admin.DelayedSelector {
	return admin.DelayedSelector{Filter: r.FormValue("filter"), Client: r.FormValue("client")}
}

// delayedQuery is the reverse of delayedSelector. It has only the filters that are set.
func delayedQuery(s admin.DelayedSelector) url.Values {
	query := url.Values{"filter": {s.Filter}, "client": {s.Client}}
	maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })
	return query
}

func (c *Console) delayed(r *http.Request) (page, error) {
	p := &delayedPage{DelayedSelector: delayedSelector(r), After: r.FormValue("after")}
	var err error
	p.DelayedPage, err = c.Admin.Delayed(p.DelayedSelector, p.After, pageRows)
	if err != nil {
		return nil, err
	}
	var messages []*admin.Seen
	for i := range p.Messages {
		messages = append(messages, &p.Messages[i].Message)
	}
	if len(messages) > 0 {
		api.GuardContent(r.Context(), c.throttledLog, "delayed messages "+p.Filter, messages...)
	}
	return p, nil
}

// confirmCancel asks before canceling the message with the given ID, or all that match.
func (c *Console) confirmCancel(r *http.Request) (page, error) {
	if id := r.FormValue("id"); id != "" {
		m, err := c.Admin.DelayedByID(id)
		if err != nil {
			return nil, err
		}
		return ask(r, &question{
			Title: "Cancel this delayed message?", Name: m.Message.Topic, Button: "Cancel message", Back: "/delayed",
			Text: "It is due at " + moment(m.Due) + ". It will never be published, and its publisher is not notified.",
		})
	}
	s := delayedSelector(r)
	n, err := c.Admin.CountDelayed(r.Context(), s)
	if err != nil {
		return nil, err
	}
	query := delayedQuery(s).Encode()
	if n == 0 {
		return nil, &redirect{"/delayed?" + query}
	}
	q := &question{
		Title: "Cancel " + termtext.Plural(n, "delayed message") + "?", Name: s.Filter, Button: "Cancel " + termtext.Plural(n, "message"),
		Text: "Canceled messages are never published, and their publishers are not notified.",
		Back: "/delayed?" + query, Action: fmt.Sprintf("/delayed/cancel?%s&expect=%d", query, n),
	}
	if s.Client != "" {
		q.Text = "This applies to the messages from " + s.Client + ". " + q.Text
	}
	return ask(r, q)
}

func (c *Console) cancelDelayed(r *http.Request) (then string, err error) {
	var done admin.DelayedCancellation
	if id := r.FormValue("id"); id != "" {
		done, err = c.Admin.CancelDelayed(r.Context(), id)
	} else {
		s := delayedSelector(r)
		expect, _ := strconv.Atoi(r.FormValue("expect")) // 0 cancels nothing
		done, err = c.Admin.CancelAllDelayed(r.Context(), s, expect)
	}
	if done.Due > 0 {
		return "/delayed?note=canceled-late", err
	}
	return "/delayed?note=canceled", err
}
