// Package console is the web UI for package admin. Its pages work without JavaScript, in any
// browser, with only a keyboard, and on a phone.
//
// Every view is a link and every action is a form. A small script refetches the page every two
// seconds and replaces its live sections. All files are embedded in the binary, and no page loads
// anything from another origin.
//
// Strings that clients control (IDs, user names, topics and payloads) are always rendered as text.
// The functions in html.go escape every string, and make its invisible characters visible.
package console

import (
	"bufio"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

//go:embed static
var files embed.FS

// Options configure a Console. All fields are required.
type Options struct {
	Admin  *admin.Admin
	Access *api.AccessControl
	Node   string
	Dial   func() (net.Conn, error) // connects the test client to the broker
	Log    *slog.Logger

	DescribeKey func(key string) string // says what a configuration key does
}

// Console serves the console pages.
type Console struct {
	Options
	mux          *http.ServeMux
	routes       []string         // the patterns in mux, which cannot list them
	throttledLog *throttle.Logger // for what every refresh of a page would log again
}

// New returns the console for a running node.
func New(o Options) *Console {
	c := &Console{Options: o, mux: http.NewServeMux(), throttledLog: throttle.New(o.Log, time.Minute, time.Now)}
	c.register("GET /static/", static().ServeHTTP)
	c.handleView("/{$}", c.overview)
	c.handleView("/clients", c.clients)
	c.handleView("/client", c.device)
	c.handleView("/connect", c.connect)
	c.register("GET /connect/ca.crt", c.downloadCA)
	c.handleView("/groups", c.groups)
	c.handleView("/topics", c.topics)
	c.register("GET /payload", c.downloadPayload)
	c.handleView("/activity", c.activity)
	c.handleUsers()
	c.handleView("/bans", c.bans)
	c.handleView("/delayed", c.delayed)
	c.handleView("/bridges", c.bridges)
	c.handleView("/storage", c.storage)
	if !c.Admin.Cluster().IsStandalone() {
		c.handleView(nodesPath, c.nodes)
		c.handleDestructive(drainPath, c.confirmDrain, c.drain, "keep", "over")
		c.handleAction(cancelDrainPath, c.cancelDrain)
	}
	c.handleView("/settings", c.settings)
	c.handle("GET /docs/{page...}", operator.ViewUsers, c.manual) // every role that has a page
	c.handleView("/search", c.search)
	c.handleView("/why", c.why)
	c.handleView("/follow", c.traces)
	c.handleView("/try", c.try)
	c.register("GET /mqtt", c.connectTestClient)
	c.handleAction("/publish", c.publish)
	c.handleAction("/follow", c.startTrace)
	c.handleAction("/follow/end", c.stopTrace)
	c.handleDestructive("/client/disconnect", c.confirmDisconnect, c.disconnect)
	c.handleDestructive("/client/delete", c.confirmDelete, c.deleteSession)
	c.handleDestructive("/rewind", c.confirmRewind, c.rewind)
	c.handleDestructive("/bans/add", c.confirmBan, c.ban, "reason")
	c.handleDestructive("/bans/lift", c.confirmLift, c.liftBan)
	c.handleDestructive("/bridges/discard", c.confirmDiscard, c.discardSetAside)
	c.handleDestructive("/delayed/cancel", c.confirmCancel, c.cancelDelayed)
	c.handleDestructive("/retained/clear", c.confirmClear, c.clearRetained)
	c.register("GET /login", c.showLogin)
	c.register("POST /login", c.logIn)
	c.register("POST /logout", c.logOut)
	c.register("/", func(w http.ResponseWriter, r *http.Request) {
		c.fail(w, r, &admin.Error{Kind: admin.NotFound, Title: "Page not found", Detail: r.URL.Path})
	})
	return c
}

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if prefix := r.Header.Get(api.PrefixHeader); prefix != "" && prefix != "/" && api.PathPrefix(r.Context()) == "" {
		c.throttledLog.Warn("ignoring the X-Forwarded-Prefix header of a request to the console", "from", r.RemoteAddr,
			"hint", "list the proxy in forwardedForTrustedIPs, and use a path of letters, digits and -._~")
	}
	c.mux.ServeHTTP(w, r)
}

// static serves the stylesheet, the scripts and the icon.
func static() http.Handler {
	below, err := fs.Sub(files, "static")
	if err != nil {
		panic(err) // unreachable, because the directory is embedded
	}
	return http.StripPrefix("/static/", http.FileServerFS(below))
}

// searchTime limits the time that a page spends on the stored sessions.
const searchTime = 50 * time.Millisecond

// view handles a request. It returns the page to render.
type view func(r *http.Request) (page, error)

// register adds a route and records it, so that the tests of roles and auditing cover every route.
func (c *Console) register(pattern string, f http.HandlerFunc) {
	c.routes = append(c.routes, pattern)
	c.mux.Handle(pattern, f)
}

// handleView registers a page that requires the View right.
func (c *Console) handleView(path string, f view) { c.handle("GET "+path, operator.View, f) }

// handle registers a page or a form handler that requires the given right.
func (c *Console) handle(pattern string, right operator.Right, f view) {
	c.register(pattern, func(w http.ResponseWriter, r *http.Request) {
		if !c.allow(w, r, right) {
			return
		}
		if r.Method == http.MethodPost {
			const maxFormBytes = 4 << 20
			r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
			if err := r.ParseForm(); err != nil {
				// the error may quote a part of a password
				c.fail(w, r, &admin.Error{Kind: admin.Invalid, Title: "The form is malformed, or larger than 4 MiB"})
				return
			}
			api.AllowSlowAction(w)
		}
		p, err := f(r.WithContext(admin.WithSearchTime(r.Context(), searchTime)))
		var to *redirect
		switch {
		case errors.As(err, &to):
			http.Redirect(w, r, to.path, http.StatusSeeOther)
		case err != nil:
			c.fail(w, r, err)
		default:
			c.show(w, r, http.StatusOK, p)
		}
	})
}

// redirect is returned as the error of a view to send the browser to another page.
type redirect struct{ path string }

func (e *redirect) Error() string { return "see " + e.path }

// handleAction registers a form handler that requires the Manage right. On success, the browser is
// redirected to the path that f returns.
func (c *Console) handleAction(path string, f func(r *http.Request) (then string, err error)) {
	c.handle("POST "+path, operator.Manage, func(r *http.Request) (page, error) {
		then, err := f(r)
		if err != nil {
			return nil, err
		}
		return nil, &redirect{then}
	})
}

// handleDestructive registers an action together with the page that asks before it. Other pages
// only link to the path, so the question does not depend on JavaScript. Only the fields
// in mayBeEmpty can be left blank.
func (c *Console) handleDestructive(path string, confirm view, f func(r *http.Request) (then string, err error), mayBeEmpty ...string) {
	c.handleView(path, refuseEmpty(confirm, mayBeEmpty))
	c.handleAction(path, refuseEmpty(f, mayBeEmpty))
}

// refuseEmpty keeps requests with an empty parameter from f, which could take it for an absent
// filter, and select more than was meant.
func refuseEmpty[T any](f func(*http.Request) (T, error), mayBeEmpty []string) func(*http.Request) (T, error) {
	return func(r *http.Request) (none T, _ error) {
		if err := r.ParseForm(); err != nil {
			return none, &admin.Error{Kind: admin.Invalid, Title: "The address is malformed"}
		}
		for name, values := range r.Form {
			if slices.Contains(values, "") && !slices.Contains(mayBeEmpty, name) {
				return none, &admin.Error{
					Kind: admin.Invalid, Title: "A field is empty", Detail: fmt.Sprintf("%.40q has no value", name),
					Hint: "Nothing was changed. Go back and fill it in.",
				}
			}
		}
		return f(r)
	}
}

// allow reports whether the caller has the given right. If not, it redirects to the login page or
// responds with 403.
func (c *Console) allow(w http.ResponseWriter, r *http.Request, right operator.Right) bool {
	who := operator.CallerOf(r.Context())
	switch {
	case who.Role == operator.NoRole:
		http.Redirect(w, r, c.loginAddress(r), http.StatusSeeOther)
		return false
	case who.Role == operator.Provisioner && r.URL.Path == "/":
		http.Redirect(w, r, usersPath, http.StatusSeeOther)
		return false
	case !who.Role.May(right):
		c.show(w, r, http.StatusForbidden, &errorPage{
			Title: "Your role does not allow this", Detail: who.Name + " is a " + string(who.Role),
			Hint: "Ask an operator, or have :operator added to the end of your line in the consoleUsers file.",
		})
		return false
	}
	return true
}

func (c *Console) show(w http.ResponseWriter, r *http.Request, status int, p page) {
	f := &frame{Node: c.Node, Who: operator.CallerOf(r.Context()), Login: c.Access.NeedsLogin(), Note: notes[r.URL.Query().Get("note")]}
	f.Clustered = !c.Admin.Cluster().IsStandalone()
	respond(w, r, status, f.render(p))
}

func respond(w http.ResponseWriter, r *http.Request, status int, document node) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)

	// nothing can be done if the browser has gone
	out := &pageWriter{bufio.NewWriter(w), api.PathPrefix(r.Context())}
	_ = document.Render(out)
	_ = out.Flush()
}

type errorPage admin.Error

func (e *errorPage) render(bool) content {
	return content{title: e.Title, body: group(
		el("section.health.ill", el("h1", capital(e.Title)), sentence("p", e.Detail), remedy("p.hint", e.Hint)),
		el("p", el("a", href("/"), "Back to the start page")),
	)}
}

func (c *Console) fail(w http.ResponseWriter, r *http.Request, err error) {
	status := http.StatusInternalServerError
	e := &admin.Error{Title: "Something went wrong", Detail: err.Error()}
	if errors.As(err, &e) {
		status = map[admin.Kind]int{
			admin.Invalid: http.StatusBadRequest, admin.NotFound: http.StatusNotFound, admin.Conflict: http.StatusConflict,
			admin.Unavailable: http.StatusServiceUnavailable,
		}[e.Kind]
	}
	c.show(w, r, status, (*errorPage)(e))
}

// Waiting returns the handler that is used during startup and shutdown. It responds with 503 and
// the error that the ready function returns.
func Waiting(ready func() error) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /static/", static())
	mux.Handle(api.Prefix+"/", api.Waiting(ready))
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		reason := ""
		if err := ready(); err != nil {
			reason = err.Error()
		}
		respond(w, r, http.StatusServiceUnavailable, waitingDocument(reason))
	})
	return mux
}
