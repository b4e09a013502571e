package console

import (
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// tracePage is the data for the message tracing page.
type tracePage struct {
	Client, Filter string // initial values of the form
	admin.Following
}

func (c *Console) traces(r *http.Request) (page, error) {
	q := r.URL.Query()
	return &tracePage{Client: q.Get("client"), Filter: q.Get("filter"), Following: c.Admin.Traces(pageRows)}, nil
}

func (c *Console) startTrace(r *http.Request) (string, error) {
	client, filter := r.PostFormValue("client"), r.PostFormValue("filter")
	_, err := c.Admin.StartTrace(r.Context(), client, filter, 0)
	return "/follow", err
}

func (c *Console) stopTrace(r *http.Request) (string, error) {
	client, filter := r.PostFormValue("client"), r.PostFormValue("filter")
	c.Admin.StopTrace(r.Context(), client, filter)
	return address("/follow", "client", client, "filter", filter), nil
}
