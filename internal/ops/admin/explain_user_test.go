package admin_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

type unreadCluster struct{ users.Cluster }

// HasList implements users.Cluster.
func (unreadCluster) HasList() bool { return false }

func TestUnreadUsersAreUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list, err := users.Open(users.Options{})
		testutil.Must(t, err)
		list.Join(unreadCluster{})
		n := admintest.Start(t, admintest.Options{
			Admin: func(o *admin.Options) { o.Users = list }, Session: func(o *session.Options) { o.Auth = auth.NewUsers(list, "") },
		})
		c := n.Dial()
		c.MustSend(mqtttest.Hello("refused", func(p *mqtt.Connect) { p.HasUsername, p.Username = true, []byte("pump") }))
		c.ReadToEnd()
		const want = "the list of users is unavailable"
		testutil.Eventually(t, "the refusal is explained", func() bool {
			e, err := n.Admin().Explain("", "refused")
			return err == nil && strings.Contains(e.Cause, want)
		})
		absent, err := n.Admin().Explain("", "absent")
		testutil.Must(t, err)
		_, listErr := n.Admin().Users("", "", 1)
		_, findErr := n.Admin().User("pump")
		for _, got := range []any{absent.Unknown, listErr, findErr} {
			if !strings.Contains(fmt.Sprint(got), want) {
				t.Errorf("got %v, want %q", got, want)
			}
		}
	})
}
