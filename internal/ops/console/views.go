package console

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

const (
	fewRows  = 8
	pageRows = 50
)

type overviewPage struct {
	admin.Overview
	Slowest   []admin.Busy
	Busiest   []admin.Busy
	TopTopics []admin.Loud
	Coverage  admin.Coverage
	Day       bool
	Charts    []*chart
}

func (c *Console) overview(r *http.Request) (page, error) {
	overview, _ := c.Admin.Cluster().Overview()
	p := &overviewPage{
		Overview: overview, Day: r.URL.Query().Get("span") == "day",
		Slowest: c.Admin.Top(admin.ByLag, fewRows), TopTopics: c.Admin.TopTopics(false, fewRows), Coverage: c.Admin.TopicCoverage(),
	}
	if len(p.Slowest) == 0 {
		p.Busiest = c.Admin.Top(admin.BySent, fewRows)
	}
	p.Charts = chartsOf(c.Admin.Series(p.Day), c.Admin.Storage().Kind == "embedded")
	return p, nil
}

type whyPage struct {
	Topic, Client, User string
	*admin.Explanation
}

// why explains why messages on a topic do not reach a client.
func (c *Console) why(r *http.Request) (page, error) {
	q := r.URL.Query()
	p := &whyPage{Topic: q.Get("topic"), Client: q.Get("client"), User: q.Get("user")}
	if p.Topic+p.Client+p.User == "" {
		return p, nil
	}
	var err error
	p.Explanation, err = c.Admin.Cluster().Explain(r.Context(), p.Topic, p.Client, p.User)
	return p, err
}

type activityPage struct {
	Client, What string
	Unfolded     bool // repeats are listed separately
	Nodes        nodeChoice
	admin.EventPage
}

func (c *Console) activity(r *http.Request) (page, error) {
	q := r.URL.Query()
	// an invalid number selects the first page
	before, _ := strconv.ParseInt(q.Get("before"), 10, 64)
	p := &activityPage{Client: q.Get("client"), What: q.Get("what"), Unfolded: q.Get("repeats") == "each", Nodes: c.chooseNodes(r)}
	var err error
	p.EventPage, err = c.Admin.Cluster().Events(r.Context(), admin.ClusterEventQuery{
		EventQuery: admin.EventQuery{Client: p.Client, What: p.What, Before: before, Limit: pageRows, Fold: !p.Unfolded},
		Node:       p.Nodes.Selected, Older: q.Get("older"),
	})
	return p, err
}

type bridgesPage struct {
	Bridges  []admin.Bridge
	Nodes    nodeChoice
	Coverage *admin.NodeCoverage
}

func (c *Console) bridges(r *http.Request) (page, error) {
	nodes := c.chooseNodes(r)
	all, coverage, err := c.Admin.Cluster().Bridges(r.Context(), nodes.Selected)
	return &bridgesPage{all, nodes, coverage}, err
}

type storagePage struct {
	admin.Storage
	Node nodeChoice
}

func (c *Console) storage(r *http.Request) (page, error) {
	choice := c.chooseNode(r)
	found, err := c.Admin.Cluster().Storage(r.Context(), choice.Selected)
	return &storagePage{found, choice}, err
}

// settingsPage separates the settings that were set explicitly from the defaults.
type settingsPage struct {
	Set, Default []admin.Setting
	Comparison   *admin.Comparison
	Coverage     *admin.NodeCoverage
}

func (c *Console) settings(*http.Request) (page, error) {
	p := &settingsPage{Comparison: c.Admin.Cluster().Comparison(), Coverage: c.Admin.Cluster().LocalCoverage()}
	for _, s := range c.Admin.Settings() {
		if strings.HasPrefix(s.Source, "default") && !s.RestartRequired {
			p.Default = append(p.Default, s)
		} else {
			p.Set = append(p.Set, s)
		}
	}
	return p, nil
}

// search handles the search box. It redirects to the page of a client or a topic if the search term
// is exactly its name. Otherwise it searches the topics if the term looks like one or matches only
// topics, and the clients if not.
func (c *Console) search(r *http.Request) (page, error) {
	words := strings.TrimSpace(r.URL.Query().Get("search"))
	to := address("/clients", "search", words)
	switch {
	case words == "":
	case c.Admin.IsClient(words):
		to = clientPath(words)
	case strings.ContainsAny(words, "#+") || c.Admin.Topic(words) != nil:
		to = address("/topics", "filter", words)
	case strings.Contains(words, "/") || c.matchesOnlyTopics(words):
		to = address("/topics", "search", words)
	}
	return nil, &redirect{to}
}

func (c *Console) matchesOnlyTopics(words string) bool {
	clients, err := c.Admin.Clients(&admin.ClientQuery{ClientFilter: admin.ClientFilter{Search: words}})
	return err == nil && clients.Total == 0 && c.Admin.SearchTopics(words, "", 1).Total > 0
}

func (c *Console) publish(r *http.Request) (string, error) {
	qos := slices.Index([]string{"0", "1", "2"}, r.PostFormValue("qos"))
	m := &admin.Message{
		Topic: r.PostFormValue("topic"), Payload: []byte(r.PostFormValue("payload")), QoS: byte(max(qos, 0)),
		Retain: r.PostFormValue("retain") != "",
	}
	if m.Retain && len(m.Payload) == 0 && !strings.ContainsAny(m.Topic, "+#") {
		// this would delete a message, so ask first
		return address("/retained/clear", "filter", m.Topic), nil
	}
	done, err := c.Admin.Publish(r.Context(), m)
	note := "published"
	if m.Retain && !done.Retained {
		note = "unretained"
	}
	filter := r.PostFormValue("filter")
	if filter == "" {
		filter = m.Topic
	}
	return address("/topics", "note", note, "filter", filter), err
}
