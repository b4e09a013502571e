package model

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

const (
	levels   = "abc" // the first-level topics
	password = "secret"
	aclCache = time.Second
)

func fullAccess() []grant { return []grant{{since(-never), levels, levels}} }

// access publishes the grants of the devices, either as an ACL file or as an authorization server.
type access struct {
	w      *world
	source string // "", "file", "http" or "go-auth"
	server *http.Server

	excluded exclusions // only in a file

	mu    sync.Mutex // guards fault and device.grants against the server's goroutines
	fault step       // nil while the server works
}

func newAccess(w *world) *access {
	a := &access{w: w, source: w.setup.text("acl"), excluded: exclusions{}}
	l, _ := w.net.NewHost().Listen("127.0.0.1:8000")
	a.server = &http.Server{Handler: a}
	go a.server.Serve(l) //nolint:errcheck // fails only when it is closed
	return a
}

func (a *access) close() { _ = a.server.Close() }

func (a *access) settings() []string {
	server := []string{"httpAclUrl=http://127.0.0.1:8000/acl", fmt.Sprint("httpAclCache=", aclCache), "httpAclTimeout=1s"}
	return append(map[string][]string{
		"file":    {"aclFile=" + filepath.Join(a.w.dir, "acl")},
		"http":    server,
		"go-auth": append(server, "httpPreset=go-auth"),
	}[a.source], a.loginSetting())
}

func (a *access) loginSetting() string { return "passwordFile=" + filepath.Join(a.w.dir, "passwords") }

func (a *access) writeFiles() {
	hash, err := auth.HashPassword(password, 1)
	a.w.must("hash the password", err)
	users := "bridge:" + hash + "\n"
	for _, d := range a.w.devices {
		if !d.stored {
			users += d.name + ":" + hash + "\n"
		}
	}
	for _, c := range where(a.w.clients, func(c *client) bool { return c.user != c.name && c.user != "" }) {
		users += c.user + ":" + hash + "\n"
	}
	for _, p := range a.w.programs {
		users += p.name + ":" + hash + "\n"
	}
	a.replaceFile("passwords", users)
	a.writeACL()
}

func (a *access) writeACL() {
	var acl strings.Builder
	acl.WriteString("user nobody\ntopic read $share/#\n") // so that joining always needs a grant
	for _, d := range a.w.devices {
		g := d.grants[len(d.grants)-1]
		fmt.Fprintf(&acl, "user %s\n%s", d.name, a.excluded.grantsOf(d))
		for _, level := range g.read {
			fmt.Fprintf(&acl, "topic read %c/#\n", level)
		}
		for _, level := range g.write {
			fmt.Fprintf(&acl, "topic write %c/#\n", level)
		}
	}
	for _, p := range a.w.programs {
		fmt.Fprintf(&acl, "user %s\ntopic write %s%s\n", p.name, statusPrefix, p.name)
	}
	a.replaceFile("acl", acl.String())
}

func (a *access) replaceFile(name, content string) {
	path := filepath.Join(a.w.dir, name)
	a.w.must("write a file", os.WriteFile(path+".new", []byte(content), 0o600))
	a.w.must("rename a file", os.Rename(path+".new", path))
}

// deny replaces the grant of a device. A file is reloaded at once, as by SIGHUP, whereas the broker
// notices a change on the server by itself.
func (a *access) deny(d *device, s step) {
	if a.source == "" || d.site != a.w.sites[0] {
		a.w.skip("the client has no permissions to change")
		return
	}
	except := func(denied string) string {
		return string(where([]rune(levels), func(level rune) bool { return !strings.ContainsRune(denied, level) }))
	}
	a.mu.Lock()
	d.grants[len(d.grants)-1].end(a.w.now())
	d.grants = append(d.grants, grant{since(a.w.now()), except(s.text("read")), except(s.text("write"))})
	a.mu.Unlock()
	if a.source == "file" {
		a.excluded.set(d, s, a.w.now())
		a.reloadACL()
	}
}

func (a *access) reloadACL() {
	a.writeACL()
	for _, p := range a.w.brokers[0].nodes {
		p.signalReload()
	}
}

func (a *access) breakServer(s step) {
	b := a.w.brokers[0]
	a.setFault(s)
	b.repairs = append(b.repairs, a.w.record(&b.faults), func() { a.setFault(nil) })
}

func (a *access) setFault(s step) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.fault = s
}

func (a *access) isBroken() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.fault != nil
}

func (a *access) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q struct {
		ClientID, Topic, Action string
		Acc                     json.Number
	}
	if json.NewDecoder(r.Body).Decode(&q) != nil {
		return // the node has crashed
	}
	a.mu.Lock()
	grants := fullAccess() // for the logins of users
	if c := a.w.client(q.ClientID); c != nil {
		grants = c.grants
	}
	g, fault := grants[len(grants)-1], a.fault
	a.mu.Unlock()
	allowed := covers(g.read, q.Topic)
	switch {
	case q.Action == "publish" || q.Acc == "2":
		allowed = covers(g.write, q.Topic)
	case strings.HasPrefix(q.Topic, "$replay/"):
		allowed = true
	case q.Acc == "4": // go-auth is asked again for each topic
		filter := q.Topic
		if shared, ok := strings.CutPrefix(filter, "$share/"); ok {
			_, filter, _ = strings.Cut(shared, "/")
		}
		allowed = touches(g.read, filter)
	}
	switch {
	case fault != nil && fault.has("hang"):
		<-r.Context().Done()
	case fault != nil:
		w.WriteHeader(http.StatusServiceUnavailable)
	case allowed:
		_, _ = w.Write([]byte("ok"))
	default:
		w.WriteHeader(http.StatusForbidden)
	}
}

// covers reports whether the granted first-level topics include every topic that a filter matches.
func covers(granted, filter string) bool {
	return granted == levels || strings.Contains(granted, filter[:1])
}

// touches reports whether they include any such topic.
func touches(granted, filter string) bool {
	return covers(granted, filter) || (granted != "" && strings.ContainsAny(filter[:1], "+#"))
}
