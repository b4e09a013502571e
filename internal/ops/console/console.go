// Package console shows people what package admin knows, and lets operators act: pages that work without script, in any browser, by keyboard and on a phone.
//
// Every view is a link and every action a form. A small script fetches the page again every two seconds and replaces what is live. All files are in the binary, and no page asks
// another origin for anything. What clients choose (ids, names, topics, payloads) is text: html/template escapes it, and the function text shows what cannot be seen.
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

// Options of a Console; all are demanded.
type Options struct {
	Admin   *admin.Admin
	History *admin.History
	Gate    *api.Gate
	Node    string
	Dial    func() (net.Conn, error) // connects a client to the broker
	Log     *slog.Logger
}

// Console answers with pages.
type Console struct {
	Options
	mux   *http.ServeMux
	pages pages
	looks *throttle.Logger // at payloads
}

// New returns the pages of a node that runs.
func New(o Options) *Console {
	c := &Console{Options: o, mux: http.NewServeMux(), pages: parsePages(), looks: throttle.New(o.Log, time.Minute, time.Now)}
	c.mux.Handle("GET /static/", static())
	c.see("/{$}", c.overview)
	c.see("/clients", c.clients)
	c.see("/client", c.client)
	c.see("/topics", c.topics)
	c.see("/activity", c.activity)
	c.see("/storage", c.storage)
	c.see("/settings", c.settings)
	c.see("/search", c.search)
	c.see("/why", c.why)
	c.see("/follow", c.follow)
	c.see("/try", c.try)
	c.mux.HandleFunc("GET /mqtt", c.connectPage)
	c.act("/client/disconnect", c.disconnect)
	c.act("/client/delete", c.deleteSession)
	c.act("/publish", c.publish)
	c.act("/follow", c.beginFollowing)
	c.act("/follow/end", c.endFollowing)
	c.act("/retained/clear", c.clearRetained)
	c.mux.HandleFunc("GET /login", c.askLogin)
	c.mux.HandleFunc("POST /login", c.logIn)
	c.mux.HandleFunc("POST /logout", c.logOut)
	c.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		c.fail(w, r, &admin.Error{Kind: admin.NotFound, Title: "There is no such page", Detail: r.URL.Path})
	})
	return c
}

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) { c.mux.ServeHTTP(w, r) }

// static serves style, script and icon.
func static() http.Handler {
	below, err := fs.Sub(files, "static")
	if err != nil {
		panic(err) // it is embedded
	}
	return http.StripPrefix("/static/", http.FileServerFS(below))
}

// view answers with a page: its name and what stands on it.
type view func(r *http.Request) (page string, data any, err error)

// see declares a page for who may see.
func (c *Console) see(path string, f view) {
	c.mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
		if !c.allow(w, r, operator.See) {
			return
		}
		page, data, err := f(r)
		var to *elsewhere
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

// elsewhere is not an error: the answer is on another page.
type elsewhere struct{ path string }

func (e *elsewhere) Error() string { return "see " + e.path }

// act declares what a form does; then the browser goes to the page that f returns.
func (c *Console) act(path string, f func(r *http.Request) (then string, err error)) {
	c.mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		if !c.allow(w, r, operator.Act) {
			return
		}
		const mostForm = 4 << 20
		r.Body = http.MaxBytesReader(w, r.Body, mostForm)
		if err := r.ParseForm(); err != nil {
			c.fail(w, r, &admin.Error{Kind: admin.Invalid, Title: "The form could not be read", Detail: err.Error()})
			return
		}
		then, err := f(r)
		if err != nil {
			c.fail(w, r, err)
			return
		}
		http.Redirect(w, r, then, http.StatusSeeOther)
	})
}

// allow sends who has not logged in to do so, and says no to whose role has not the right.
func (c *Console) allow(w http.ResponseWriter, r *http.Request, right operator.Right) bool {
	who := api.WhoOf(r.Context())
	switch {
	case who.Role == operator.Nobody:
		http.Redirect(w, r, "/login?to="+url.QueryEscape(r.URL.RequestURI()), http.StatusSeeOther)
		return false
	case !who.Role.May(right):
		c.show(w, r, http.StatusForbidden, "error", &admin.Error{
			Title: "Your role does not allow this", Detail: who.Name + " is a " + string(who.Role), Hint: "An operator can, or whoever writes :operator at the end of your line in consoleUsers.",
		})
		return false
	}
	return true
}

// frame is what all pages have around their content.
type frame struct {
	Page     string
	Node     string
	Who      operator.Who
	Operator bool
	Login    bool // people log in
	Note     string
	Search   string
	Data     any
}

// notes are what is said after an action, by the word in the address.
var notes = map[string]string{
	"disconnected": "The connection has ended.",
	"deleted":      "The session is deleted.",
	"published":    "The message is published.",
	"unretained":   "The message is published, but not retained: there are too many retained messages.",
	"cleared":      "The retained messages are cleared.",
}

func (c *Console) show(w http.ResponseWriter, r *http.Request, status int, page string, data any) {
	who := api.WhoOf(r.Context())
	var out bytes.Buffer
	err := c.pages[page].ExecuteTemplate(&out, "frame", &frame{
		Page: page, Node: c.Node, Who: who, Operator: who.Role.May(operator.Act), Login: c.Gate.NeedsLogin(),
		Note: notes[r.URL.Query().Get("note")], Search: r.URL.Query().Get("search"), Data: data,
	})
	if err != nil {
		c.Log.Error("a page of the console failed", "page", page, "err", err)
		http.Error(w, "This page failed; the log says why.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(out.Bytes()) // the browser's matter
}

func (c *Console) fail(w http.ResponseWriter, r *http.Request, err error) {
	status := http.StatusInternalServerError
	e := &admin.Error{Title: "That did not work", Detail: err.Error()}
	if errors.As(err, &e) {
		status = map[admin.Kind]int{
			admin.Invalid: http.StatusBadRequest, admin.NotFound: http.StatusNotFound, admin.Conflict: http.StatusConflict, admin.Unavailable: http.StatusServiceUnavailable,
		}[e.Kind]
	}
	c.show(w, r, status, "error", e)
}

func (c *Console) audit(r *http.Request, action, about string, err error) {
	api.Audit(r.Context(), c.Log, c.History, action, about, err)
}

// askLogin shows the form to log in.
func (c *Console) askLogin(w http.ResponseWriter, r *http.Request) {
	if api.WhoOf(r.Context()).Role != operator.Nobody {
		http.Redirect(w, r, ownPath(r.URL.Query().Get("to")), http.StatusSeeOther)
		return
	}
	c.show(w, r, http.StatusOK, "login", &loginForm{To: r.URL.Query().Get("to")})
}

type loginForm struct{ To, Name, Fault string }

func (c *Console) logIn(w http.ResponseWriter, r *http.Request) {
	const mostForm = 128 << 10
	r.Body = http.MaxBytesReader(w, r.Body, mostForm)
	form := &loginForm{To: r.PostFormValue("to"), Name: r.PostFormValue("name")}
	if fault := c.Gate.LogIn(w, r, form.Name, r.PostFormValue("password")); fault != nil {
		form.Fault = fault.Title
		c.show(w, r, fault.Status, "login", form)
		return
	}
	http.Redirect(w, r, ownPath(form.To), http.StatusSeeOther)
}

func (c *Console) logOut(w http.ResponseWriter, r *http.Request) {
	c.Gate.LogOut(w, r)
	http.Redirect(w, r, "/login", http.StatusSeeOther)
}

// ownPath is to when that is a page of this console, else the first one: a link from elsewhere must not lead away through the login.
func ownPath(to string) string {
	u, err := url.Parse(to)
	if err != nil || u.Scheme != "" || u.Host != "" || !strings.HasPrefix(to, "/") || strings.HasPrefix(to, "//") || strings.ContainsAny(to, "\\\r\n") {
		return "/"
	}
	return to
}

// Waiting answers while the node starts or stops. ready says what it waits for.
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
		_ = all()["waiting"].ExecuteTemplate(w, "waiting", reason) // the browser's matter
	})
	return mux
}

// pages are the templates, by name.
type pages map[string]*template.Template

func parsePages() pages {
	all := pages{}
	for _, name := range []string{"overview", "clients", "client", "topics", "activity", "storage", "settings", "why", "follow", "try", "login", "error", "waiting"} {
		all[name] = template.Must(template.New(name).Funcs(functions()).ParseFS(files, "pages/frame.html", "pages/parts.html", "pages/"+name+".html"))
	}
	return all
}
