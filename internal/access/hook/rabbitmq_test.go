package hook

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// newRabbitServer returns a server that allows everything, and the options for its four paths.
func newRabbitServer(t *testing.T) (*server, Options) {
	s := newServer(t, reply{200, "", "allow"})
	return s, Options{
		Preset: RabbitMQ, Login: Hook{URL: s.url + "/user"}, VhostURL: s.url + "/vhost", ACL: Hook{URL: s.url + "/topic"},
		ResourceURL: s.url + "/resource",
	}
}

// A server for RabbitMQ can deny access through any of its four URL paths. As in RabbitMQ, no
// further request follows a denial.
func TestEveryRabbitMQPathDenies(t *testing.T) {
	for path, requests := range map[string]int{"/user": 3, "/vhost": 4, "/topic": 3, "/resource": 4} {
		s, o := newRabbitServer(t)
		s.set(path, reply{200, "", "deny"})
		_, result := newLogin(t, o).Authenticate(connectAs("u", "p"))
		authz, err := newPermissions(t, o).Authorize(t.Context(), publishAs("u", "a"))
		if err != nil || (result == auth.Allowed) == authz.Allowed {
			t.Errorf("%s denies: %v, %+v, %v", path, result, authz, err)
		}
		if got := s.take(); len(got) != requests {
			t.Errorf("%s denies: got the requests %q, want %d", path, got, requests)
		}
	}
}

// A failure of any path is reported as one, and is neither a denial nor a permission.
func TestEveryRabbitMQPathFails(t *testing.T) {
	for path, key := range map[string]string{
		"/user": "httpLoginUrl", "/vhost": "httpVhostUrl", "/topic": "httpAclUrl", "/resource": "httpResourceUrl",
	} {
		s, o := newRabbitServer(t)
		s.set(path, reply{status: 301})
		who, result := newLogin(t, o).Authenticate(connectAs("u", "p"))
		authz, err := newPermissions(t, o).Authorize(t.Context(), publishAs("u", "a"))
		if result == auth.HookUnavailable {
			err = who.Err
		}
		if (result == auth.Allowed) == authz.Allowed || !strings.Contains(auth.HintOf(err, noHint), key) {
			t.Errorf("%s fails: %v, %+v, %v", path, result, authz, err)
		}
	}
}

// All topics share the answer about the exchange. A permission ends when that answer expires, or a
// revocation would take longer than httpAclCache.
func TestRabbitMQPermissionEndsWithItsOldestAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, o := newRabbitServer(t)
		o.ACL.Cache = time.Minute
		p, end := newPermissions(t, o), time.Now().Add(time.Minute)
		for _, topic := range []string{"a", "b"} {
			if got, err := p.Authorize(t.Context(), publishAs("u", topic)); !got.Allowed || !got.Until.Equal(end) {
				t.Errorf("%s: %+v, %v, want the end %v", topic, got, err, end)
			}
			<-time.After(30 * time.Second)
		}
	})
}
