// Package console is the web UI for package admin. Its pages work without JavaScript, in any
// browser, with only a keyboard, and on a phone.
//
// Every view is a link and every action is a form. A small script refetches the page every two
// seconds and replaces its live sections. All files are embedded in the binary, and no page loads
// anything from another origin.
//
// Strings that clients control (IDs, user names, topics and payloads) are always rendered as text.
// html/template escapes them, and the template function "text" makes invisible characters visible.
package console

import (
	"bytes"
	"embed"
	"errors"
	"html/template"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

//go:embed pages static
var files embed.FS

// Options configure a Console. All fields are required.
type Options struct {
	Admin   *admin.Admin
	History *admin.History
	Gate    *api.Gate
	Node    string
	Dial    func() (net.Conn, error) // connects the test client to the broker
	Log     *slog.Logger
}

// Console serves the console pages.
type Console struct {
	Options
	mux        *http.ServeMux
	pages      pages
	payloadLog *throttle.Logger // rate limits the log of payload reads
}

// New returns the console for a running node.
func New(o Options) *Console {
	c := &Console{Options: o, mux: http.NewServeMux(), pages: parsePages(), payloadLog: throttle.New(o.Log, time.Minute, time.Now)}
	c.mux.Handle("GET /static/", static())
	c.handleView("/{$}", c.overview)
	c.handleView("/clients", c.clients)
	c.handleView("/client", c.client)
	c.handleView("/topics", c.topics)
	c.mux.HandleFunc("GET /payload", c.downloadPayload)
	c.handleView("/activity", c.activity)
	c.handleView("/bans", c.bans)
	c.handleView("/delayed", c.delayed)
	c.handleView("/bridges", c.bridges)
	c.handleView("/storage", c.storage)
	c.handleView("/settings", c.settings)
	c.handleView("/search", c.search)
	c.handleView("/why", c.why)
	c.handleView("/follow", c.traces)
	c.handleView("/try", c.try)
	c.mux.HandleFunc("GET /mqtt", c.connectTestClient)
	c.handleAction("/publish", c.publish)
	c.handleAction("/follow", c.startTrace)
	c.handleAction("/follow/end", c.stopTrace)
	c.handleDestructive("/client/disconnect", c.confirmDisconnect, c.disconnect)
	c.handleDestructive("/client/delete", c.confirmDelete, c.deleteSession)
	c.handleDestructive("/bans/add", c.confirmBan, c.ban)
	c.handleDestructive("/bans/lift", c.confirmLift, c.liftBan)
	c.handleDestructive("/delayed/cancel", c.confirmCancel, c.cancelDelayed)
	c.handleDestructive("/retained/clear", c.confirmClear, c.clearRetained)
	c.mux.HandleFunc("GET /login", c.showLogin)
	c.mux.HandleFunc("POST /login", c.logIn)
	c.mux.HandleFunc("POST /logout", c.logOut)
	c.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		c.fail(w, r, &admin.Error{Kind: admin.NotFound, Title: "Page not found", Detail: r.URL.Path})
	})
	return c
}

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) { c.mux.ServeHTTP(w, r) }

// static serves the stylesheet, the scripts and the icon.
func static() http.Handler {
	below, err := fs.Sub(files, "static")
	if err != nil {
		panic(err) // unreachable, because the directory is embedded
	}
	return http.StripPrefix("/static/", http.FileServerFS(below))
}

// view handles a GET request. It returns the name of the template to render, and its data.
type view func(r *http.Request) (page string, data any, err error)

// handleView registers a page that requires the View right.
func (c *Console) handleView(path string, f view) {
	c.mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
		if !c.allow(w, r, operator.View) {
			return
		}
		page, data, err := f(r)
		var to *redirect
		switch {
		case errors.As(err, &to):
			http.Redirect(w, r, to.path, http.StatusSeeOther)
		case err != nil:
			c.fail(w, r, err)
		default:
			c.show(w, r, http.StatusOK, page, data)
		}
	})
}

// redirect is returned as the error of a view to send the browser to another page.
type redirect struct{ path string }

func (e *redirect) Error() string { return "see " + e.path }

// handleAction registers a form handler that requires the Manage right. On success, the browser is
// redirected to the path that f returns.
func (c *Console) handleAction(path string, f func(r *http.Request) (then string, err error)) {
	c.mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		if !c.allow(w, r, operator.Manage) {
			return
		}
		const maxFormBytes = 4 << 20
		r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
		if err := r.ParseForm(); err != nil {
			c.fail(w, r, &admin.Error{Kind: admin.Invalid, Title: "The form could not be read", Detail: err.Error()})
			return
		}
		api.AllowSlowAction(w)
		then, err := f(r)
		if err != nil {
			c.fail(w, r, err)
			return
		}
		http.Redirect(w, r, then, http.StatusSeeOther)
	})
}

// handleDestructive registers an action together with the page that asks before it. Other pages
// only link to the path, so the question does not depend on JavaScript.
func (c *Console) handleDestructive(path string, confirm view, f func(r *http.Request) (then string, err error)) {
	c.handleView(path, confirm)
	c.handleAction(path, f)
}

// allow reports whether the caller has the given right. If not, it redirects to the login page or
// responds with 403.
func (c *Console) allow(w http.ResponseWriter, r *http.Request, right operator.Right) bool {
	who := api.CallerOf(r.Context())
	switch {
	case who.Role == operator.NoRole:
		http.Redirect(w, r, "/login?to="+url.QueryEscape(r.URL.RequestURI()), http.StatusSeeOther)
		return false
	case !who.Role.May(right):
		c.show(w, r, http.StatusForbidden, "error", &admin.Error{
			Title: "Your role does not allow this", Detail: who.Name + " is a " + string(who.Role),
			Hint: "Ask an operator, or have :operator added to the end of your line in the consoleUsers file.",
		})
		return false
	}
	return true
}

// frame is the data for the layout that surrounds every page.
type frame struct {
	Page     string
	Node     string
	Who      operator.Caller
	Operator bool
	Login    bool // the console requires a login
	Note     string
	Search   string
	Data     any
}

// notes are the confirmations shown after an action, keyed by the note query parameter.
var notes = map[string]string{
	"disconnected":  "The client was disconnected.",
	"deleted":       "The session was deleted.",
	"published":     "The message was published.",
	"unretained":    "The message was published but not retained, because there are too many retained messages.",
	"cleared":       "The retained messages were cleared.",
	"banned":        "The ban was added.",
	"lifted":        "The ban was lifted.",
	"canceled":      "The cancellation succeeded.",
	"canceled-late": "The cancellation succeeded, but a message that was already due may have been published anyway.",
}

func (c *Console) show(w http.ResponseWriter, r *http.Request, status int, page string, data any) {
	who := api.CallerOf(r.Context())
	var out bytes.Buffer
	err := c.pages[page].ExecuteTemplate(&out, "frame", &frame{
		Page: page, Node: c.Node, Who: who, Operator: who.Role.May(operator.Manage), Login: c.Gate.NeedsLogin(),
		Note: notes[r.URL.Query().Get("note")], Search: r.URL.Query().Get("search"), Data: data,
	})
	if err != nil {
		c.Log.Error("failed to render a console page", "page", page, "err", err)
		http.Error(w, "This page could not be rendered. See the log for details.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(out.Bytes()) // nothing can be done if the browser has gone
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
	c.show(w, r, status, "error", e)
}

func (c *Console) audit(r *http.Request, action, about string, err error) {
	api.Audit(r.Context(), c.Log, c.History, action, about, err)
}

// showLogin shows the login form, or redirects a user who is already logged in.
func (c *Console) showLogin(w http.ResponseWriter, r *http.Request) {
	if api.CallerOf(r.Context()).Role != operator.NoRole {
		http.Redirect(w, r, localPath(r.URL.Query().Get("to")), http.StatusSeeOther)
		return
	}
	c.show(w, r, http.StatusOK, "login", &loginForm{To: r.URL.Query().Get("to")})
}

type loginForm struct{ To, Name, Fault string }

func (c *Console) logIn(w http.ResponseWriter, r *http.Request) {
	const maxFormBytes = 128 << 10
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	form := &loginForm{To: r.PostFormValue("to"), Name: r.PostFormValue("name")}
	if fault := c.Gate.LogIn(w, r, form.Name, r.PostFormValue("password")); fault != nil {
		form.Fault = fault.Title
		c.show(w, r, fault.Status, "login", form)
		return
	}
	http.Redirect(w, r, localPath(form.To), http.StatusSeeOther)
}

func (c *Console) logOut(w http.ResponseWriter, r *http.Request) {
	c.Gate.LogOut(w, r)
	http.Redirect(w, r, "/login", http.StatusSeeOther)
}

// localPath returns its argument if that is a path on this console, and "/" otherwise. This
// prevents an open redirect through the login page.
func localPath(to string) string {
	u, err := url.Parse(to)
	if err != nil || u.Scheme != "" || u.Host != "" || !strings.HasPrefix(to, "/") || strings.HasPrefix(to, "//") ||
		strings.ContainsAny(to, "\\\r\n") {
		return "/"
	}
	return to
}

// Waiting returns the handler that is used during startup and shutdown. It responds with 503 and
// the error that the ready function returns.
func Waiting(ready func() error) http.Handler {
	mux, all, program := http.NewServeMux(), sync.OnceValue(parsePages), api.Waiting(ready)
	mux.Handle("GET /static/", static())
	mux.Handle(api.Prefix+"/", program)
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		reason := ""
		if err := ready(); err != nil {
			reason = err.Error()
		}
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.WriteHeader(http.StatusServiceUnavailable)
		// nothing can be done if the browser has gone
		_ = all()["waiting"].ExecuteTemplate(w, "waiting", reason)
	})
	return mux
}

// pages maps page names to their templates.
type pages map[string]*template.Template

func parsePages() pages {
	all := pages{}
	for _, name := range []string{
		"overview", "clients", "client", "topics", "activity", "storage", "settings", "why", "follow", "try", "login", "error", "waiting",
		"topic", "watch", "clear", "confirm", "ban", "bans", "bridges", "delayed",
	} {
		all[name] = template.Must(template.New(name).Funcs(functions()).ParseFS(files,
			"pages/frame.html", "pages/parts.html", "pages/topic-parts.html", "pages/"+name+".html"))
	}
	return all
}
