package api_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Only operators get payloads and properties, and their access is logged.
func TestTopicRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, users(t))
		c := s.node.Connect("dev-1")
		p := c.Message("a/b", "<html>secret", 1)
		p.Retain, p.ContentType, p.User = true, []byte("text/html"), []mqtt.UserProperty{{Key: []byte("token"), Value: []byte("secret")}}
		c.PublishPacket(p)
		testutil.Eventually(t, "the message is delivered", func() bool { return s.node.Admin().Topic("a/b") != nil })
		for _, path := range []string{
			"/topics?prefix=a/", "/topics/search?text=B", "/topic?name=a/b", "/messages?filter=a/b",
			"/messages/history?filter=a/%23", "/retained",
		} {
			for user, sees := range map[string]bool{"bob": false, "alice": true} {
				status, b := s.request(http.MethodGet, path, user, "")
				if status != http.StatusOK || !strings.Contains(string(b), `"a/b"`) || strings.Contains(string(b), "secret") != sees {
					t.Errorf("%s for %s: %d %s", path, user, status, b)
				}
			}
		}
		if status, _ := s.request(http.MethodGet, "/payload?topic=a/b", "bob", ""); status != http.StatusForbidden {
			t.Errorf("a viewer's download: %d", status)
		}
		if status, b := s.request(http.MethodGet, "/payload?topic=a/b", "alice", ""); status != http.StatusOK ||
			string(b) != "<html>secret" {
			t.Errorf("an operator's download: %d %s", status, b)
		}
		if status, _ := s.request(http.MethodGet, "/payload?topic=a/c", "alice", ""); status != http.StatusNotFound {
			t.Errorf("a missing message: %d", status)
		}
		for _, want := range []string{`msg="payloads read"`, `action="download payload" about=a/b who=alice`} {
			if !strings.Contains(s.log.String(), want) {
				t.Errorf("the log does not contain %s:\n%s", want, s.log.String())
			}
		}
	})
}
