package console

import (
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// followPage shows the way of single messages.
type followPage struct {
	Client, Filter string // what the form has
	admin.Following
}

func (c *Console) follow(r *http.Request) (string, any, error) {
	q := r.URL.Query()
	return "follow", &followPage{Client: q.Get("client"), Filter: q.Get("filter"), Following: c.Admin.Following(pageRows)}, nil
}

func (c *Console) beginFollowing(r *http.Request) (string, error) {
	client, filter := r.PostFormValue("client"), r.PostFormValue("filter")
	_, err := c.Admin.Follow(client, filter, 0)
	c.audit(r, "follow", client+" "+filter, err)
	return "/follow", err
}

func (c *Console) endFollowing(r *http.Request) (string, error) {
	client, filter := r.PostFormValue("client"), r.PostFormValue("filter")
	c.Admin.Unfollow(client, filter)
	c.audit(r, "follow no longer", client+" "+filter, nil)
	return "/follow?client=" + url.QueryEscape(client) + "&filter=" + url.QueryEscape(filter), nil
}

// after is how long a step came after the first one of its message.
func after(steps []admin.FollowedStep, at time.Time) string {
	return fmt.Sprintf("+%.1f ms", float64(at.Sub(steps[0].Time).Microseconds())/1000)
}
