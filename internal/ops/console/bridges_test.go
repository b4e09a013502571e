package console_test

import (
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func TestOnlyOperatorsSeeResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const response = "<b>locked</b> docs/guides/quic.md"
		b := openWith(t, true, func(o *admin.Options) {
			o.Problems.Raise("", admin.Problem{Name: "BridgeDown", Response: response})
			o.Bridges = func() []admin.Bridge {
				return []admin.Bridge{{State: "connected", Error: "status 500", Response: response}}
			}
		})
		for user, want := range map[string]bool{"alice": true, "bob": false} {
			b.post("/login", url.Values{"name": {user}, "password": {user}})
			b.expectWords("/bridges", "failing", "status 500")
			for _, path := range []string{"/", "/bridges"} {
				if _, _, page := b.get(path); strings.Contains(page, "&lt;b&gt;locked&lt;/b&gt; docs/guides/quic.md") != want {
					t.Errorf("%s as %s: want the response: %t\n%s", path, user, want, page)
				}
			}
		}
	})
}
