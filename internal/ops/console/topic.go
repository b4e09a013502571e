package console

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

// historyRows is the number of messages on a page of older messages.
const historyRows = 100

// newestInLog is the value of the parameter before that selects the end of the log.
const newestInLog = "end"

// messagesPage holds what the pages of a topic and of a filter have in common.
type messagesPage struct {
	Filter string
	Live   bool // the page shows new messages, rather than a part of the log
	admin.Watched
	Retained admin.RetainedPage
	Coverage admin.Coverage
	// Why the retained messages are unknown. The rest of the page helps to diagnose that.
	RetainedError string

	query url.Values
}

// Link returns the address of this page with one parameter changed.
func (p *messagesPage) Link(name, value string) string { return withParameter(p.query, name, value) }

// IsSystem reports whether the page shows the node's own values, which are not in the store.
func (p *messagesPage) IsSystem() bool { return strings.HasPrefix(p.Filter, systemBranch) }

func (c *Console) loadMessages(r *http.Request, filter string) (p messagesPage, err error) {
	q := r.URL.Query()
	before := q.Get("before")
	p = messagesPage{Filter: filter, Live: before == "", query: q}
	// beside a topic, it is the page of the tree
	after := either(strings.ContainsAny(filter, "+#"), q.Get("after"), "")
	retained, err := c.Admin.Retained(filter, after, pageRows)
	if e, ok := errors.AsType[*admin.Error](err); ok && e.Kind == admin.Unavailable {
		retained, p.RetainedError = new(admin.RetainedPage), e.Detail
	} else if err != nil {
		return p, err
	}
	if p.Live {
		p.Watched, err = c.Admin.Messages(filter)
	} else {
		p.Watched, err = c.loadHistory(filter, before)
	}
	p.Retained, p.Coverage = *retained, c.Admin.TopicCoverage()
	api.GuardContent(r.Context(), c.throttledLog, filter, api.EachMessage(p.Messages, p.Retained.Messages)...)
	return p, err
}

func (c *Console) loadHistory(filter, before string) (admin.Watched, error) {
	if before == newestInLog {
		before = ""
	}
	logged, err := c.Admin.Logged(filter, before, historyRows)
	if err != nil {
		return admin.Watched{}, err
	}
	return admin.Watched{Messages: logged.Messages, Older: logged.Next, Incomplete: logged.Incomplete}, nil
}

// watch shows the messages that match a filter with wildcards.
func (c *Console) watch(r *http.Request, filter string) (page, error) {
	p, err := c.loadMessages(r, filter)
	return &p, err
}

// topicPage shows a single topic beside the tree.
type topicPage struct {
	messagesPage
	Info      *admin.TopicInfo
	Receivers admin.Receivers
	Below     int64    // topics below this one; counted only if this one is unknown
	Similar   []string // likewise

	Pinned   bool        // the user has selected a message
	Selected *admin.Seen // the selected message, or else the newest one; nil if there is none
	Body     string      // its formatted payload
	IsJSON   bool
	Diff     *difference // nil if there is no previous message on the page

	Fields []string // the numeric fields that can be plotted
	Field  string
	Chart  *chart
}

func (c *Console) topic(r *http.Request, name string) (_ *topicPage, err error) {
	p := &topicPage{Info: c.Admin.Topic(name)}
	p.Receivers, err = c.Admin.Cluster().Receivers(r.Context(), name)
	if err != nil {
		return nil, err
	}
	p.messagesPage, err = c.loadMessages(r, name)
	if err != nil {
		return nil, err
	}
	if p.Info == nil && len(p.Messages) == 0 {
		below, err := c.Admin.Branches(admin.BranchQuery{Prefix: name + "/", Limit: 1})
		if err != nil {
			return nil, err
		}
		p.Below, p.Similar = below[0].Totals.Topics, c.Admin.SimilarTopics(name, fewRows)
	}
	if operator.CallerOf(r.Context()).Role.May(operator.Manage) {
		c.selectMessage(p, r.URL.Query().Get("message"))
		p.Fields, p.Field, p.Chart = plotField(p.Messages, r.URL.Query().Get("field"))
	}
	return p, nil
}

// selectMessage fills in the details of the message with the given ID, or of the newest message.
func (c *Console) selectMessage(p *topicPage, id string) {
	p.Pinned = id != ""
	i := slices.IndexFunc(p.Messages, func(m admin.Seen) bool { return !p.Pinned || m.ID == id })
	switch {
	case i >= 0:
		p.Selected = c.withLongPayload(p.Messages[i])
	case p.Pinned:
		// otherwise the page says that it is gone
		if m, err := c.Admin.MessageDetail(p.Filter, id); err == nil {
			p.Selected = &m
		}
	case len(p.Retained.Messages) > 0:
		p.Selected = c.withLongPayload(p.Retained.Messages[0])
	}
	if p.Selected == nil {
		return
	}
	p.Body, p.IsJSON = formatPayload(p.Selected)
	if i >= 0 && i+1 < len(p.Messages) {
		p.Diff = compare(c.withLongPayload(p.Messages[i+1]), p.Selected)
	}
}

// withLongPayload returns a listed message with as much of its content as the node can show.
func (c *Console) withLongPayload(m admin.Seen) *admin.Seen {
	if m.ID != "" && (m.Truncated || (m.Properties != nil && m.Properties.Omitted)) {
		// otherwise the message stays marked as cut
		if long, err := c.Admin.MessageDetail(m.Topic, m.ID); err == nil {
			long.Time = m.Time
			return &long
		}
	}
	return &m
}

func (c *Console) downloadPayload(w http.ResponseWriter, r *http.Request) {
	if !c.allow(w, r, operator.Manage) {
		return
	}
	name := r.URL.Query().Get("topic")
	payload, err := c.Admin.Payload(r.Context(), name, r.URL.Query().Get("id"))
	if err != nil {
		c.fail(w, r, err)
		return
	}
	api.SetDownloadHeaders(w.Header().Set, len(payload))
	_, _ = w.Write(payload) // nothing can be done if the browser has gone
}

// clearPage asks for confirmation before retained messages are cleared.
type clearPage struct {
	Filter   string
	Count    int
	Examples []admin.Seen
}

func (c *Console) confirmClear(r *http.Request) (_ page, err error) {
	p := &clearPage{Filter: r.URL.Query().Get("filter")}
	p.Count, err = c.Admin.CountRetained(p.Filter)
	if err != nil {
		return nil, err
	}
	first, err := c.Admin.Retained(p.Filter, "", fewRows)
	if err != nil {
		return nil, err
	}
	p.Examples = first.Messages // the page shows only their topics
	return p, nil
}

func (c *Console) clearRetained(r *http.Request) (string, error) {
	filter := r.PostFormValue("filter")
	expect, _ := strconv.Atoi(r.PostFormValue("expect")) // ClearRetained rejects a wrong count
	_, err := c.Admin.ClearRetained(r.Context(), filter, expect)
	return address("/topics", "note", "cleared", "filter", filter), err
}
