package api_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func TestOnlyOperatorsGetWebhookResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const response = "invalid PIN 1234"
		s := serve(t, users(t), func(o *admin.Options) {
			o.Bridges = func() []admin.Bridge { return []admin.Bridge{{Name: "webhook/app", Response: response}} }
			o.Problems.Raise("", admin.Problem{Name: "BridgeDown", Response: response})
		})
		for _, path := range []string{"/overview", "/bridges"} {
			for _, user := range []string{"bob", "alice"} {
				status, body := s.request(http.MethodGet, path, user, "")
				if status != http.StatusOK || strings.Contains(string(body), response) != (user == "alice") {
					t.Errorf("%s got %d %s", user, status, body)
				}
			}
		}
	})
}
