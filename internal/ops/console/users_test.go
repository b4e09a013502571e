package console_test

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var userForm = regexp.MustCompile(`action="(/users/[^"]*)" method="post"`)

// formOn returns the address that a question about a user posts to.
func (b *browser) formOn(path string) string {
	b.t.Helper()
	_, _, page := b.get(path)
	checkPolicy(b.t, path, page)
	found := userForm.FindStringSubmatch(page)
	if found == nil {
		b.t.Fatalf("%s has no form:\n%s", path, page)
	}
	return html.UnescapeString(found[1])
}

func TestUserFormsWorkOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = `00:1a/b,c+d "><img src=x onerror=alert(1)>`
		b, query := open(t, true), "?username="+url.QueryEscape(name)
		b.post("/login", url.Values{"name": {"factory"}, "password": {"factory"}})
		var used []string
		for _, c := range [][3]string{
			{"/users/set", "", "The user was added"},
			{"/users/set", "", "Copy the password now"},
			{"/users/set", "s3cret", "The password was replaced"},
			{"/users/delete", "", "The user was deleted"},
		} {
			action := b.formOn(c[0] + query)
			_, at, page := b.post(action, url.Values{"password": {c[1]}, "keep": {"3600"}})
			checkPolicy(t, at, page)
			if !strings.Contains(page, c[2]) || strings.Contains(at+page, "s3cret") {
				t.Errorf("%q: %s", c, page)
			}
			revision := b.node.Admin().UserRevision(name)
			used = append(used, action)
			for _, action := range used {
				if status, _, _ := b.post(action, nil); status/100 != 4 || b.node.Admin().UserRevision(name) != revision {
					t.Errorf("repeating %s: status %d", action, status)
				}
			}
		}
	})
}

func TestOnlyNewNamesLoseTheirSpaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, false)
		b.post("/users/set?username=old+&revision="+url.QueryEscape(b.node.Admin().UserRevision("old ")), nil)
		for typed, want := range map[string]string{" new\t": "new", "old ": "old "} {
			action, err := url.Parse(b.formOn("/users/set?username=" + url.QueryEscape(typed)))
			if err != nil || action.Query().Get("username") != want {
				t.Errorf("%q: %v, %v", typed, action, err)
			}
		}
	})
}

func TestProvisionerSeesOnlyUsers(t *testing.T) {
	// The login check below covers the start page, and "/" only reports that a page is missing.
	allowed := regexp.MustCompile(`^/(|\{\$\}|static/|login|logout|docs/.*|users|users/.*)$`)
	for name, change := range map[string]func(*admin.Options){"standalone": nil, "clustered": clustered} {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := openWith(t, true, change)
			_, at, page := b.post("/login", url.Values{"name": {"factory"}, "password": {"factory"}, "to": {"/clients"}})
			if _, home, _ := b.get("/"); at != "/users" || home != "/users" {
				t.Errorf("the login leads to %s, and the start page to %s", at, home)
			}
			if len(b.routes) < 25 || slices.Contains(b.routes, "GET /nodes") != (change != nil) {
				t.Fatalf("the routes are %q", b.routes)
			}
			for _, route := range b.routes {
				path := route[strings.IndexByte(route, ' ')+1:]
				if allowed.MatchString(path) {
					continue
				}
				got, _, _ := b.get(path)
				posted, _, _ := b.post(path, nil)
				isLinked := strings.Contains(page, `"`+path+`"`)
				if min(got, posted) != http.StatusForbidden || max(got, posted) > http.StatusNotFound || isLinked {
					t.Errorf("%s is linked or allowed: GET %d, POST %d", path, got, posted)
				}
			}
		})
	}
}

func TestViewerCannotChangeUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, true)
		status, _, page := b.post("/login", url.Values{"name": {"bob"}, "password": {"bob"}, "to": {"/users"}})
		if status != http.StatusOK || strings.Contains(page, "/users/set") {
			t.Errorf("%d %s", status, page)
		}
		for _, path := range []string{"/users/set", "/users/delete", "/users/import"} {
			if status, _, _ := b.post(path, url.Values{"username": {"a"}}); status != http.StatusForbidden {
				t.Errorf("%s: %d", path, status)
			}
		}
	})
}

func TestEndOldPasswords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, true)
		b.post("/login", url.Values{"name": {"factory"}, "password": {"factory"}})
		for range 2 {
			b.post(b.formOn("/users/set?username=pump"), url.Values{"keep": {"3600"}})
		}
		const link = "/users/end-old?username=pump"
		if _, _, page := b.get("/users"); !strings.Contains(page, link) || strings.Contains(page, "oldPassword=") {
			t.Errorf("during the rotation: %s", page)
		}
		if _, _, page := b.post(b.formOn(link), nil); !strings.Contains(page, "have ended") || strings.Contains(page, link) {
			t.Errorf("after the rotation: %s", page)
		}
	})
}
