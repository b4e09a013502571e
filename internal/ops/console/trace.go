package console

import (
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

const tracedRows = 25

// tracePage is the data for the message tracing page.
type tracePage struct {
	Client, Filter string // initial values of the form
	admin.Following
}

func (c *Console) traces(r *http.Request) (page, error) {
	q := r.URL.Query()
	found, err := c.Admin.Cluster().Traces(r.Context(), admin.AllNodes, tracedRows)
	return &tracePage{Client: q.Get("client"), Filter: q.Get("filter"), Following: found}, err
}

func (c *Console) startTrace(r *http.Request) (string, error) {
	client, filter := r.PostFormValue("client"), r.PostFormValue("filter")
	_, err := c.Admin.Cluster().StartTrace(r.Context(), admin.AllNodes, client, filter, 0)
	return "/follow", err
}

func (c *Console) stopTrace(r *http.Request) (string, error) {
	client, filter := r.PostFormValue("client"), r.PostFormValue("filter")
	_, _, err := c.Admin.Cluster().StopTrace(r.Context(), admin.AllNodes, client, filter)
	return address("/follow", "client", client, "filter", filter), err
}
