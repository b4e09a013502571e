package console

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

// loginAddress returns the login page for a request that has no valid login. In a cluster, it notes
// a rejected cookie, which may be a login from another node.
func (c *Console) loginAddress(r *http.Request) string {
	if api.HasLoginCookie(r) && !c.Admin.Cluster().IsStandalone() {
		return address("/login", "to", r.URL.RequestURI(), "rejected", "true")
	}
	return address("/login", "to", r.URL.RequestURI())
}

// showLogin shows the login form, or redirects a user who is already logged in.
func (c *Console) showLogin(w http.ResponseWriter, r *http.Request) {
	form := &loginForm{To: r.URL.Query().Get("to"), CookieRejected: r.URL.Query().Has("rejected")}
	form.ProxyDropsTLS = r.TLS != nil && strings.EqualFold(r.Header.Get("X-Forwarded-Proto"), "http")

	// Behind a round-robin load balancer, the node that accepts the cookie and a node that rejects
	// it would otherwise redirect the browser to each other forever.
	if operator.CallerOf(r.Context()).Role != operator.NoRole && !form.CookieRejected {
		http.Redirect(w, r, localPath(form.To), http.StatusSeeOther)
		return
	}
	c.show(w, r, http.StatusOK, form)
}

type loginForm struct {
	To, Name, Fault string
	CookieRejected  bool
	ProxyDropsTLS   bool // the cookie is marked as secure, so a browser discards it on plain HTTP
}

func (f *loginForm) render(bool) content {
	return content{title: "Log in", body: el("form.login", postTo("/login"),
		el("h1", "Log in"),
		when(f.Fault != "", el("p.banner.ill", attr("role", "alert"), capital(f.Fault), ".")),
		when(f.CookieRejected, el("p.banner.look", attr("role", "status"),
			"Your login has ended, or it belongs to another node. If this keeps happening, turn on session affinity "+
				"in the load balancer, so that a browser stays on one node.")),
		when(f.ProxyDropsTLS, el("p.banner.look", attr("role", "status"),
			"This console uses HTTPS, but the proxy serves it over HTTP. If logging in returns you to this page, "+
				"turn on HTTPS in the proxy.")),
		hiddenField("to", f.To),
		el("label", "User name ", el("input", attr("name", "name"), attr("value", f.Name), attr("required"), attr("autofocus"),
			attr("autocomplete", "username"), attr("autocapitalize", "none"), attr("spellcheck", "false"))),
		el("label", "Password ", el("input", attr("name", "password"), attr("type", "password"), attr("required"),
			attr("autocomplete", "current-password"))),
		el("button", "Log in"),
	)}
}

func (c *Console) logIn(w http.ResponseWriter, r *http.Request) {
	const maxFormBytes = 128 << 10
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	form := &loginForm{To: r.PostFormValue("to"), Name: r.PostFormValue("name")}
	role, fault := c.Access.LogIn(w, r, form.Name, r.PostFormValue("password"))
	if fault != nil {
		form.Fault = fault.Title
		c.show(w, r, fault.Status, form)
		return
	}
	if role == operator.Provisioner && !strings.HasPrefix(form.To, usersPath) {
		form.To = usersPath
	}
	http.Redirect(w, r, localPath(form.To), http.StatusSeeOther)
}

func (c *Console) logOut(w http.ResponseWriter, r *http.Request) {
	c.Access.LogOut(w, r)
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
