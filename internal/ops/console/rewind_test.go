package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
)

func TestRewind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, false)
		worker := b.node.Connect("worker")
		worker.Publish("jobs", "early", 1)
		worker.Subscribe("$share/g/jobs", 1)
		const group = "/rewind?kind=group&name=%24share%2Fg%2Fjobs"
		if _, _, page := b.get("/groups"); !strings.Contains(page, strings.ReplaceAll(group, "&", "&amp;")) {
			t.Errorf("no link in %s", page)
		}
		for _, c := range []struct {
			path, to string
			status   int
		}{
			{group, "yesterday", http.StatusBadRequest},
			{group, "2999-01-01T00:00:00Z", http.StatusBadRequest},
			{"/rewind?kind=queue&name=g", "1h", http.StatusBadRequest},
			{"/rewind?kind=group&name=g", "1h", http.StatusNotFound},
			{"/rewind?kind=session&name=nobody", "1h", http.StatusNotFound},
			{group, "1h", http.StatusOK},
		} {
			if status, _, page := b.post(c.path, url.Values{"to": {c.to}}); status != c.status {
				t.Errorf("%+v: got %d %s", c, status, page)
			}
		}
		worker.ReceiveMessage("jobs", "early", 1)
	})
}
