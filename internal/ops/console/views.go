package console

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

const (
	fewRows  = 8
	pageRows = 50
)

type overviewPage struct {
	admin.Overview
	Nodes     []admin.Node
	Slowest   []admin.Busy
	Busiest   []admin.Busy
	TopTopics []admin.Loud
	Day       bool
	Plots     []plot
}

func (c *Console) overview(r *http.Request) (string, any, error) {
	p := &overviewPage{
		Overview: c.Admin.Overview(), Nodes: c.Admin.Nodes(), Day: r.URL.Query().Get("span") == "day",
		Slowest: c.Admin.Top(admin.ByLag, fewRows), TopTopics: c.Admin.TopTopics(false, fewRows),
	}
	if len(p.Slowest) == 0 {
		p.Busiest = c.Admin.Top(admin.BySent, fewRows)
	}
	p.Plots = plotsOf(c.Admin.Series(p.Day))
	return "overview", p, nil
}

type clientsPage struct {
	Query string
	admin.ClientPage
	After string
}

func (c *Console) clients(r *http.Request) (string, any, error) {
	q := r.URL.Query()
	found, err := c.Admin.Clients(q.Get("search"), q.Get("after"), pageRows)
	if err != nil {
		return "", nil, err
	}
	return "clients", &clientsPage{q.Get("search"), *found, q.Get("after")}, nil
}

type clientPage struct {
	*admin.Client
	Events      []admin.Event
	Gone        string // shown if the client no longer exists
	RequestedID string
}

func (c *Console) client(r *http.Request) (string, any, error) {
	id := r.URL.Query().Get("id")
	p := &clientPage{RequestedID: id, Events: c.Admin.Events(admin.EventQuery{Client: id, Limit: pageRows}).Events}
	var err error
	if p.Client, err = c.Admin.Client(id); err != nil {
		if len(p.Events) == 0 {
			return "", nil, err
		}
		p.Gone = "This client is not connected and has no session."
	}
	return "client", p, nil
}

type topicsPage struct {
	Filter    string
	Watched   admin.Watched
	Retained  admin.RetainedPage
	Receivers admin.Receivers
	TopTopics []admin.Loud
}

// Single reports whether the filter is a single topic, without wildcards.
func (p *topicsPage) Single() bool { return !strings.ContainsAny(p.Filter, "+#") }

func (c *Console) topics(r *http.Request) (string, any, error) {
	p := &topicsPage{Filter: r.URL.Query().Get("filter")}
	if p.Filter == "" {
		p.TopTopics = c.Admin.TopTopics(false, pageRows)
		return "topics", p, nil
	}
	var err error
	if p.Watched, err = c.Admin.Messages(p.Filter); err != nil {
		return "", nil, err
	}
	retained, err := c.Admin.Retained(p.Filter, "", pageRows)
	if err != nil {
		return "", nil, err
	}
	p.Retained = *retained
	p.Retained.Messages = p.Retained.Messages[:min(len(p.Retained.Messages), 2*pageRows)]
	if p.Single() {
		p.Receivers = c.Admin.Receivers(p.Filter)
	}
	if who := api.CallerOf(r.Context()); who.Role.May(operator.Manage) {
		api.LogPayloadAccess(c.payloadLog, who, p.Filter)
	} else {
		for _, list := range [][]admin.Seen{p.Watched.Messages, p.Retained.Messages} {
			for i := range list {
				list[i].Payload = nil
			}
		}
	}
	return "topics", p, nil
}

type whyPage struct {
	Topic, Client string
	*admin.Explanation
}

// why explains why messages on a topic do not reach a client.
func (c *Console) why(r *http.Request) (string, any, error) {
	q := r.URL.Query()
	p := &whyPage{Topic: q.Get("topic"), Client: q.Get("client")}
	if p.Topic == "" && p.Client == "" {
		return "why", p, nil
	}
	var err error
	p.Explanation, err = c.Admin.Explain(p.Topic, p.Client)
	return "why", p, err
}

type activityPage struct {
	Client, What string
	admin.EventPage
}

func (c *Console) activity(r *http.Request) (string, any, error) {
	q := r.URL.Query()
	// an invalid number selects the first page
	before, _ := strconv.ParseInt(q.Get("before"), 10, 64)
	p := &activityPage{Client: q.Get("client"), What: q.Get("what")}
	p.EventPage = c.Admin.Events(admin.EventQuery{Client: p.Client, What: p.What, Before: before, Limit: pageRows})
	return "activity", p, nil
}

type storagePage struct {
	admin.Storage
	Nodes  []admin.Node
	Groups []admin.Group
}

func (c *Console) storage(*http.Request) (string, any, error) {
	groups, err := c.Admin.Groups()
	return "storage", &storagePage{c.Admin.Storage(), c.Admin.Nodes(), groups}, err
}

// settingsPage separates the settings that were set explicitly from the defaults.
type settingsPage struct{ Set, Default []admin.Setting }

func (c *Console) settings(*http.Request) (string, any, error) {
	p := &settingsPage{}
	for _, s := range c.Admin.Settings() {
		if strings.HasPrefix(s.Source, "default") {
			p.Default = append(p.Default, s)
		} else {
			p.Set = append(p.Set, s)
		}
	}
	return "settings", p, nil
}

// search handles the search box. It redirects to a client's page if the search term is exactly that
// client's ID, and to the topics page if the term looks like a topic. Otherwise it redirects to the
// client list.
func (c *Console) search(r *http.Request) (string, any, error) {
	words := strings.TrimSpace(r.URL.Query().Get("search"))
	if words != "" && c.Admin.IsClient(words) {
		return "", nil, &redirect{"/client?id=" + url.QueryEscape(words)}
	}
	if strings.ContainsAny(words, "/#+") {
		return "", nil, &redirect{"/topics?filter=" + url.QueryEscape(words)}
	}
	return "", nil, &redirect{"/clients?search=" + url.QueryEscape(words)}
}

func (c *Console) disconnect(r *http.Request) (string, error) {
	id := r.PostFormValue("id")
	err := c.Admin.Disconnect(id)
	c.audit(r, "disconnect", id, err)
	return "/client?note=disconnected&id=" + url.QueryEscape(id), err
}

func (c *Console) deleteSession(r *http.Request) (string, error) {
	id := r.PostFormValue("id")
	err := c.Admin.EndSession(r.Context(), id)
	c.audit(r, "delete session", id, err)
	return "/clients?note=deleted", err
}

func (c *Console) publish(r *http.Request) (string, error) {
	qos := slices.Index([]string{"0", "1", "2"}, r.PostFormValue("qos"))
	m := &admin.Message{
		Topic: r.PostFormValue("topic"), Payload: []byte(r.PostFormValue("payload")), QoS: byte(max(qos, 0)),
		Retain: r.PostFormValue("retain") != "",
	}
	done, err := c.Admin.Publish(m)
	c.audit(r, "publish", m.Topic, err)
	note := "published"
	if m.Retain && !done.Retained {
		note = "unretained"
	}
	filter := r.PostFormValue("filter")
	if filter == "" {
		filter = m.Topic
	}
	return "/topics?note=" + note + "&filter=" + url.QueryEscape(filter), err
}

func (c *Console) clearRetained(r *http.Request) (string, error) {
	filter := r.PostFormValue("filter")
	expect, _ := strconv.Atoi(r.PostFormValue("expect")) // ClearRetained rejects a wrong count
	_, err := c.Admin.ClearRetained(filter, expect)
	c.audit(r, "clear retained messages", filter+" ("+strconv.Itoa(expect)+")", err)
	return "/topics?note=cleared&filter=" + url.QueryEscape(filter), err
}
