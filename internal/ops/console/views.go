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
	Client, User, What string
	Unfolded           bool // repeats are listed separately
	Nodes              nodeChoice
	admin.EventPage
}

func (c *Console) activity(r *http.Request) (page, error) {
	q := r.URL.Query()
	// an invalid number selects the first page
	before, _ := strconv.ParseInt(q.Get("before"), 10, 64)
	p := &activityPage{
		Client: q.Get("client"), User: q.Get("user"), What: q.Get("what"), Unfolded: q.Get("repeats") == "each", Nodes: c.chooseNodes(r),
	}
	var err error
	p.EventPage, err = c.Admin.Cluster().Events(r.Context(), admin.ClusterEventQuery{
		EventQuery: admin.EventQuery{Client: p.Client, User: p.User, What: p.What, Before: before, Limit: pageRows, Fold: !p.Unfolded},
		Node:       p.Nodes.Selected, Older: q.Get("older"),
	})
	return p, err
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
