package console

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *connectPage) render(bool) content {
	return content{title: "Connect a device", menu: "/connect", body: group(
		el("h1", "Connect a device"), coverageNotice(p.Coverage),
		el("div.connect",
			el("div",
				el("section", el("h2", "Listeners"), p.listeners()),
				el("section", el("h2", either(len(p.Certificates) > 1, "Certificates", "Certificate")),
					each(p.Certificates, certificateCard),
					when(len(p.Certificates) == 0, remedy("p.card.empty",
						"No listener has TLS. To accept devices from the network with TLS and passwords, see docs/start/secure.md.")))),
			p.settings()),
	)}
}

// methodTitles describes the authentication methods.
var methodTitles = map[string]string{
	auth.LoginAnonymous: "anonymous", auth.LoginFile: "password file", auth.LoginUsers: "stored users", auth.LoginPassword: "single user",
	auth.LoginToken: "token", auth.LoginHTTP: "HTTP server", auth.LoginCertificate: "client certificate",
	auth.LoginFunction: "the embedding program",
}

func (p *connectPage) listeners() node {
	if len(p.Listeners) == 0 {
		return el("p.card.empty", "All MQTT ports are off.")
	}
	// The methods have no column of their own, because the URL needs the width to stay on one line.
	return table("table.list.stacked", headings("Name", "Address and login"), each(p.Listeners, func(e *admin.Endpoint) node {
		var methods []string
		for _, m := range e.Methods {
			methods = append(methods, cmp.Or(methodTitles[m], m))
		}
		return el("tr", el("td.whole", el("b", e.Name)),
			el("td", el("span.name", listenerURL(e, p.hostFor(e))), when(e.OnlyLocal, el("small", "only from the broker's machine")),
				el("div", strings.Join(methods, ", ")), when(e.NeedsCertificate, el("small", "requires a client certificate"))))
	}))
}

func certificateCard(c *certificate) node {
	var warning, ca node
	if problem := c.Problem(time.Now()); problem != nil {
		warning = el("p.banner.ill", capital(problem.Text), ". ", capital(problem.Hint), ".")
	}
	if c.CA != nil {
		ca = el("div.actions", el("a.button.primary", href("/connect/ca.crt", "listener", c.Listeners[0]), "Download ", certs.InitCAFile))
	}
	leaf := c.Leaf()
	return el("div.card.certificate", warning,
		el("dl.properties",
			property("Used by", strings.Join(c.Listeners, ", ")),
			property("Valid for", el("span.name", cmp.Or(strings.Join(c.Hosts(), ", "), "no name"))),
			property("Issuer", cmp.Or(leaf.Issuer.CommonName, leaf.Issuer.String())),
			property("Expires", c.Expiry().Local().Format("Jan 2 2006"),
				when(time.Until(c.Expiry()) > 0, ", in ", span(time.Until(c.Expiry())))),
			property(either(c.CA != nil, "SHA-256 of the CA", "SHA-256"), el("span.name.fingerprint", fingerprint(cmp.Or(c.CA, leaf))))),
		ca)
}

// fingerprint is formatted as by openssl x509 -fingerprint -sha256.
func fingerprint(c *x509.Certificate) string {
	return strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(c.Raw)), " ", ":")
}

func (p *connectPage) settings() node {
	s := p.Settings
	if s == nil {
		return nil
	}
	var listeners []option
	for i := range p.Listeners {
		if e := &p.Listeners[i]; hasExamples(e) {
			listeners = append(listeners, option{e.Name, e.Name})
		}
	}

	short := attr("class", "short")
	return el("section", el("h2", "Settings to copy"),
		el("form.bar", local("action", "/connect"), dropDown("Listener", "listener", s.Name, listeners),
			textField("Host", "host", p.Host, s.Host, short), when(s.User != "", textField("User", "user", p.User, "pump-7", short)),
			el("button.quiet", "Update")),
		sentence("p.banner.ill", p.HostFault), s.preparation(),
		each(s.examples(), func(e *example) node {
			id := "example-" + e.id
			return el("div.example", el("div.head", el("h3", e.title), copyButton(id, "the example for "+e.title)),
				el("pre", attr("id", id), scrollable(e.title), lines(payload(&e.code))))
		}))
}

// preparation says what the examples need besides the client.
func (s *clientSettings) preparation() node {
	var warning, ca node
	if c := s.Certificate; c != nil {
		ca = group("Put ", el("a", href("/connect/ca.crt", "listener", s.Name), certs.InitCAFile), " into the working directory. ")
		if c.InitCA() == nil {
			ca = group("Save the certificate of the issuer, or your system's bundle of CAs, as ", certs.InitCAFile, ". ")
		}
		warning = when(c.Leaf().VerifyHostname(s.Host) != nil, el("p.banner.look", "The certificate is not valid for ", s.Host,
			", so clients will reject it.",
			when(c.RenewCommand() != "", " To add the name, run ", el("code", c.RenewCommand(), " --host ", s.Host))))
	}
	return group(warning, el("p.faint", ca,
		when(s.NeedsCertificate, "The client's own certificate and key are client.crt and client.key. "),
		when(s.User != "", "Set ", el("code", passwordVariable), " to the user's password. "),
		"The session is persistent, so the broker keeps messages while the client is offline. ",
		either(s.hasBoundID(), "The user name is also the client ID, so each client disconnects the previous one.",
			"Give each device its own client ID.")))
}
