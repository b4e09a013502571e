package console_test

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var formAction = regexp.MustCompile(`<form class="confirm" action="([^"]*)"`)

// confirm opens a question, and submits its form as a browser without JavaScript would.
func (b *browser) confirm(path string) (page string) {
	b.t.Helper()
	_, _, page = b.get(path)
	action := formAction.FindStringSubmatch(page)
	if action == nil {
		b.t.Fatalf("%s asks no question:\n%s", path, page)
	}
	_, _, page = b.post(html.UnescapeString(action[1]), nil)
	return page
}

// Destructive actions are links to a question, and happen only once it is answered.
func TestQuestions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const id = "a&b +%41#"
		b, query := open(t, false), url.QueryEscape(id)
		c := b.node.Connect(id)
		c.PublishRetained("a", "kept", 1)
		if _, _, page := b.get("/client?id=" + query); strings.Contains(page, `method="post"`) {
			t.Errorf("the client's page acts without asking:\n%s", page)
		}
		if _, _, page := b.post("/publish", url.Values{"topic": {"a"}, "retain": {"1"}}); !strings.Contains(page,
			"Clear 1 retained message?") {
			t.Errorf("an empty retained message is published without asking:\n%s", page)
		}
		b.get("/client/delete?id=" + query)
		c.Ping()
		b.confirm("/client/disconnect?id=" + query)
		testutil.Must(t, c.Close()) // or the node would wait for it to read the DISCONNECT
		b.node.AwaitEnd(id)
		b.post("/bans/add", url.Values{"key": {"client:" + query}, "seconds": {"60"}})
		if _, _, page := b.get("/client?id=" + query); !strings.Contains(page, "This client ID is banned until") {
			t.Errorf("the client's page does not show its ban:\n%s", page)
		}
		if page := b.confirm("/bans/lift?kind=client&value=" + query); !strings.Contains(page, "No client, user or address is banned.") {
			t.Errorf("after lifting the ban:\n%s", page)
		}
		b.confirm("/client/delete?id=" + query)
		if b.node.Admin().StateOf(id) != "" {
			t.Error("the session still exists")
		}
	})
}

// A viewer sees the size of a backlog, but neither its payloads nor any action.
func TestViewerSeesNoBacklogPayloads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, true)
		c := b.node.Connect("pump-7")
		c.TrySubscribe(1, "a")
		c.MustSend(&mqtt.Disconnect{})
		b.node.AwaitEnd("pump-7")
		b.node.Connect("sender").Publish("a", "secret payload", 1)
		b.post("/login", url.Values{"name": {"bob"}, "password": {"bob"}})
		var page string
		testutil.Eventually(t, "the page shows the backlog", func() bool {
			_, _, page = b.get("/client?id=pump-7")
			return strings.Contains(page, "<b>1 message</b> pending")
		})
		if strings.Contains(page, "secret payload") || strings.Contains(page, "/bans/add") {
			t.Errorf("the viewer's page:\n%s", page)
		}
		for _, path := range []string{"/bans/add", "/bans/lift", "/delayed/cancel", "/client/delete?id=pump-7"} {
			if status, _, _ := b.post(path, nil); status != http.StatusForbidden {
				t.Errorf("POST %s by a viewer: %d", path, status)
			}
		}
	})
}
