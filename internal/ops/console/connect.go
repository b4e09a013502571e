package console

import (
	"cmp"
	"crypto/x509"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// connectPage tells the author of a client how to reach the broker.
type connectPage struct {
	Listeners    []admin.Endpoint
	Certificates []certificate
	ConsoleHost  string // as the browser knows it
	Coverage     *admin.NodeCoverage

	Settings   *clientSettings // nil if no listener suits the clients of the examples
	Host, User string          // as they were entered
	HostFault  string
}

// certificate is a chain, and the listeners that present it.
type certificate struct {
	certs.Chain
	Listeners []string
	CA        *x509.Certificate // if it is from rocketmqtt init
}

// validHost matches a name or an address that cannot be mistaken for an option of a command.
var validHost = regexp.MustCompile(`^[\w:][\w.:-]{0,252}$`)

func (c *Console) connect(r *http.Request) (page, error) {
	q := r.URL.Query()
	p := &connectPage{ConsoleHost: hostOf(r), Host: q.Get("host"), User: q.Get("user"), Coverage: c.Admin.Cluster().LocalCoverage()}
	for _, e := range c.Admin.Endpoints() {
		if e.Service == "mqtt" {
			p.Listeners = append(p.Listeners, e)
		}
		if e.Certificate != nil {
			p.addCertificate(&e)
		}
	}

	e := chooseListener(p.Listeners, q.Get("listener"))
	if e == nil {
		return p, nil
	}
	host := strings.Trim(strings.TrimSpace(p.Host), "[]")
	if host != "" && !validHost.MatchString(host) {
		host, p.HostFault = "", "The host must be a name or an IP address, without a port."
	}
	p.Settings = &clientSettings{Endpoint: *e, Host: cmp.Or(host, p.hostFor(e))}
	if slices.ContainsFunc(e.Methods, needsPassword) {
		p.Settings.User = cmp.Or(p.User, "USER")
	}

	// Unless the ID is bound, mosquitto_pub gets a random one, which the topic must not depend on.
	// The suffix keeps an example from taking over the session of a device that is named like its
	// user.
	s := p.Settings
	boundID := either(s.hasBoundID(), s.User, "")
	s.ClientID = cmp.Or(boundID, cmp.Or(s.User, "device")+"-example")
	s.Topic = exampleTopic(c.Admin.PossiblePermissions(boundID, s.User))
	return p, nil
}

func needsPassword(method string) bool {
	return method != auth.LoginAnonymous && method != auth.LoginCertificate
}

func (p *connectPage) addCertificate(e *admin.Endpoint) {
	i := slices.IndexFunc(p.Certificates, func(c certificate) bool { return c.Leaf().Equal(e.Certificate.Leaf()) })
	if i < 0 {
		i, p.Certificates = len(p.Certificates), append(p.Certificates, certificate{Chain: *e.Certificate, CA: e.Certificate.InitCA()})
	}
	p.Certificates[i].Listeners = append(p.Certificates[i].Listeners, cmp.Or(e.Name, e.Service))
}

// hasExamples reports whether the clients of the examples can use a listener.
func hasExamples(e *admin.Endpoint) bool { return e.Socket == "" && e.Protocol != "quic" }

// chooseListener returns the listener with the given name, or else the best one for a new device.
func chooseListener(all []admin.Endpoint, name string) (chosen *admin.Endpoint) {
	rank := func(e *admin.Endpoint) int {
		order := slices.Index([]string{"tls", "tcp", "wss", "ws"}, e.Protocol)
		return either(e.Name == name, -1, order+either(e.OnlyLocal, 10, 0))
	}
	for i := range all {
		if e := &all[i]; hasExamples(e) && (chosen == nil || rank(e) < rank(chosen)) {
			chosen = e
		}
	}
	return chosen
}

func hostOf(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = strings.Trim(r.Host, "[]")
	}
	return either(validHost.MatchString(host), host, "localhost")
}

// hostFor guesses the name under which clients reach a listener. That is usually the console's, but
// a certificate or a bind address can rule it out.
func (p *connectPage) hostFor(e *admin.Endpoint) string {
	candidates := []string{p.ConsoleHost}
	isWildcard := func(host string) bool { return host == "*" || net.ParseIP(host).IsUnspecified() }
	switch i := slices.IndexFunc(e.Hosts, func(host string) bool { return net.ParseIP(host) != nil }); {
	case e.OnlyLocal:
		candidates = append([]string{"localhost"}, e.Hosts...)
		if i >= 0 && !isWildcard(e.Hosts[i]) {
			candidates = slices.Insert(candidates, 0, e.Hosts[i])
		}
	case i >= 0 && !slices.ContainsFunc(e.Hosts, isWildcard):
		candidates = []string{e.Hosts[i], p.ConsoleHost}
	}
	if e.Certificate == nil {
		return candidates[0]
	}

	for _, host := range append(candidates, e.Certificate.Hosts()...) {
		if validHost.MatchString(host) && e.Certificate.Leaf().VerifyHostname(host) == nil {
			return host
		}
	}
	return candidates[0]
}

// exampleTopic returns a topic that the permissions let a client both publish to and read, if their
// first such rule is not overridden.
func exampleTopic(p admin.Permissions) string {
	for _, set := range p.AnyOf {
		for _, r := range set.Rules {
			if r.Allow && r.Publish && r.Read && r.Filter != "" && !strings.HasPrefix(r.Filter, "$") {
				return strings.NewReplacer("+", "hello", "#", "hello").Replace(r.Filter)
			}
		}
	}
	return "hello"
}

// downloadCA encodes the certificate again, so that nothing else in its file can be revealed.
func (c *Console) downloadCA(w http.ResponseWriter, r *http.Request) {
	if !c.allow(w, r, operator.View) {
		return
	}
	name := r.URL.Query().Get("listener")
	for _, e := range c.Admin.Endpoints() {
		if e.Certificate == nil || (name != "" && name != cmp.Or(e.Name, e.Service)) {
			continue
		}
		if ca := e.Certificate.InitCA(); ca != nil {
			w.Header().Set("Content-Type", "application/x-pem-file")
			w.Header().Set("Content-Disposition", `attachment; filename="`+certs.InitCAFile+`"`)
			// nothing can be done if the browser has gone
			_, _ = w.Write(certs.EncodeCertificate(ca))
			return
		}
	}
	c.fail(w, r, &admin.Error{
		Kind: admin.NotFound, Title: "there is no CA to download",
		Detail: "no certificate is from rocketmqtt init, or its ca.crt has been moved.",
		Hint:   "get the CA from the issuer of the certificate",
	})
}
