package console_test

import (
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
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

func TestBridgeShowsItsFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openWith(t, false, func(o *admin.Options) {
			o.Bridges = func() []admin.Bridge {
				return []admin.Bridge{{State: "connected", ProtocolVersion: "3.1.1", Fallback: "no CONNACK"}}
			}
		})
		b.expectWords("/bridges", "3.1.1 (MQTT 5 failed: no CONNACK)")
	})
}

func TestButtonsOfProblems(t *testing.T) {
	for _, c := range []struct {
		kind                  *health.Kind
		subject, name, button string
		subjectPath, path     string
	}{
		{health.BridgeMessagesSetAside, health.BridgeSubject, "up", "Discard…", "/bridges#bridge-up", "/bridges/discard?name=up"},
		{
			health.BridgeRemoved, health.ClientSubject, "$bridge/up", "Delete session…", "id=%24bridge%2Fup",
			"/client/delete?id=%24bridge%2Fup",
		},
		{health.Flapping, health.ClientSubject, "online", "Ban…", "/client?id=online", "/bans/add?client=online"},
		{health.SubscriberStalled, health.ClientSubject, "online", "Disconnect…", "/client?id=online", "/client/disconnect?id=online"},
		{health.MessagesWaiting, health.ClientSubject, "offline", "Delete session…", "/client?id=offline", "/client/delete?id=offline"},
		{health.PublishesRefused, health.ClientSubject, "online", "Permissions", "/client?id=online", "/client?id=online#permissions"},
		{health.GrowingLag, health.GroupSubject, "$share/g/a", "Activity", "/groups?name=%24share%2Fg%2Fa", "/activity"},
	} {
		testutil.Simulate(t, c.kind.Name, func(t *testing.T) {
			b := openWith(t, false, func(o *admin.Options) { o.Problems.Raise("", c.kind.New("a fault").About(c.subject, c.name)) })
			b.node.Connect("online")
			b.leave(b.node.Connect("offline"), "offline")
			if path := b.linkTo(b.expect("/", c.subjectPath+`"`), c.button); path != c.path {
				t.Errorf("%s leads to %s, want %s", c.button, path, c.path)
			}
			b.expectWords("/", "!rocketmqtt explain")
		})
	}
}
