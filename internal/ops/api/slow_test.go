package api_test

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func TestSlowActionsOutlastTheWriteTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := func(context.Context) error {
			time.Sleep(2 * time.Minute)
			return nil
		}
		s := serve(t, nil, func(o *admin.Options) {
			clustered(o)
			o.Cluster.ShareBans = slow
			o.Cluster.Retire = func(ctx context.Context, _ *admin.Retire) (admin.Retirement, error) {
				return admin.Retirement{}, slow(ctx)
			}
		})
		s.client.Timeout = time.Hour

		for _, c := range []struct{ method, path, body string }{
			{http.MethodPost, "/retire", `{"broker":"a"}`},
			{http.MethodPost, "/bans", `{"kind":"user","value":"u"}`},
			{http.MethodDelete, "/bans?kind=user&value=u", ""},
		} {
			if status, b := s.request(c.method, c.path, "", c.body); status != http.StatusOK {
				t.Errorf("%s %s: %d %s", c.method, c.path, status, b)
			}
		}
	})
}
