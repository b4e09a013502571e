package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
)

// describePorts says who can connect to each port, and what they may do. It contains no secrets.
func (l *loader) describePorts() (lines []string) {
	c := l.config
	listeners := c.AllListeners()
	var files []string
	for _, listener := range listeners {
		lines = append(lines, l.describeListener(listener))
		for _, condition := range listener.describeConditions() {
			lines = append(lines, strings.Repeat(" ", portWidth)+condition)
		}
		files = appendNew(files, listener.ACLFile)
	}
	if prefix := c.Sessions.ClientIDPrefix; prefix != "" {
		lines = append(lines, fmt.Sprintf("Every client ID must begin with %q.", prefix))
	}

	for _, file := range files {
		names := namesOf(listeners, func(one *Listener) bool { return one.ACLFile == file })
		lines = append(lines, "Clients"+onListeners(names, listeners)+" may publish to and read "+c.describeTopics(file)+".")
	}
	return slices.Concat(lines, c.describeOwnRules(), c.describeExemptions())
}

const portWidth = 6

func (l *loader) describeListener(one *Listener) string {
	protocol := map[string]string{ProtocolMQTT: "MQTT", ProtocolWebSocket: "WebSocket", ProtocolQUIC: "QUIC"}[one.Protocol]
	if one.TLS.Enabled {
		protocol += ", TLS"
	}
	port, where := one.Port.String(), describeHosts(one.BindAddress)
	if one.Socket != "" {
		port, where = "unix", one.Socket
	}
	line := fmt.Sprintf("%-*s%-16s%-16s %s", portWidth, port, protocol, where, strings.Join(l.describeMethods(one), "; "))
	if one.TLS.RequireClientCert {
		line += "; a client certificate is required"
	}
	if len(one.Balancers) > 0 {
		line += "; load balancers: " + prefixes().format(one.Balancers)
	}
	if !one.IsPredefined() {
		line += " (listener " + one.Name + ")"
	}
	return line
}

func describeHosts(hosts []string) string {
	return strings.ReplaceAll(strings.Join(hosts, ","), allInterfaces, "all interfaces")
}

// describeMethods describes the authentication methods that can admit a client of a listener.
func (l *loader) describeMethods(one *Listener) (all []string) {
	c := l.config
	for _, name := range one.Methods {
		switch name {
		case auth.LoginFile:
			users := ""
			if n, ok := l.entries[one.Key("passwordFile")]; ok {
				users = fmt.Sprintf(", users: %d", n)
			}
			all = append(all, "password in "+one.PasswordFile+users)
		case auth.LoginUsers:
			all = append(all, "stored users")
		case auth.LoginPassword:
			all = append(all, "password, as user "+c.Auth.Username)
		case auth.LoginToken:
			all = append(all, "token (JWT)")
		case auth.LoginHTTP:
			all = append(all, "HTTP server "+redact.Origin(c.HTTP.Login.URL))
		case auth.LoginSignature:
			all = append(all, "signature, as user "+c.Auth.Username)
		case auth.LoginFunction:
			all = append(all, "a function of the program")
		case auth.LoginCertificate:
			if one.verifiesCertificates() {
				all = append(all, "client certificate")
			}
		case auth.LoginAnonymous:
			switch {
			case one.LoopbackOnly:
				all = append(all, "anonymous, from this machine only")
			case one.TrustUsername:
				all = append(all, "anonymous, under any user name")
			default:
				all = append(all, "anonymous")
			}
		}
	}
	if all == nil {
		return []string{"nobody"}
	}
	return all
}

// describeConditions returns a sentence for each further setting that decides who gets in.
func (l *Listener) describeConditions() (all []string) {
	add := func(applies bool, format string, args ...any) {
		if applies {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	add(l.AllowAnonymous && l.authenticates(), "A client is anonymous only if it sends no user name and no password.")
	add(l.AllowAnonymous && !l.authenticates() && !l.TrustUsername, "User names and passwords are ignored, so wrong ones get in too.")
	add(l.AllowAnonymous && l.TrustUsername, "Passwords are ignored, so any client can have any user's permissions and sessions.")
	add(slices.Contains(l.Methods, auth.LoginCertificate) && l.verifiesCertificates(), "A client with a certificate needs no password.")

	cas := slices.DeleteFunc([]string{l.TLS.ClientCAFile, l.TLS.ClientCADir}, func(path string) bool { return path == "" })
	revoked := ""
	if l.TLS.CRLFile != "" {
		revoked = ", unless " + l.TLS.CRLFile + " revokes it"
	}
	add(l.TLS.Enabled && l.TLS.HasClientCAs(), "Any certificate from a CA in %s is valid%s.", strings.Join(cas, " or "), revoked)
	add(l.ProxyCertificates && len(l.Balancers) > 0, "Any certificate that one of these load balancers reports is valid.")
	add(l.Socket != "", "The socket has mode %s.", fileModes().format(l.SocketMode))

	anyOrigin := slices.Contains(l.AllowedOrigins, "*")
	add(usesWebSocket(l) && anyOrigin, "Any web page may connect.")
	add(usesWebSocket(l) && !anyOrigin, "Web pages may connect from %s, and from this port.", strings.Join(l.AllowedOrigins, ","))
	add(usesWebSocket(l) && len(l.Forwarders) > 0, "Proxies at %s may state a client's address.", prefixes().format(l.Forwarders))

	binding := auth.Binding(l.BindClientID)
	add(binding == auth.BindEqual, "The client ID must be the user name.")
	add(binding == auth.BindPrefix, "The client ID must be the user name, or begin with that and a colon.")
	add(binding == auth.BindReplace, "The user name replaces the client ID.")
	needsName := l.TrustUsername && binding == auth.BindReplace
	add(l.AllowAnonymous && needsName, "A client without a user name is refused.")
	add(l.AllowAnonymous && binding.Enabled() && !needsName, "An anonymous client must send an empty client ID.")
	add(!l.AllowEmptyClientID, "A client with an empty client ID is refused.")
	add(l.MaxConn > 0, "Connections: at most %d.", l.MaxConn)
	add(l.MaxQoS < 2, "QoS: at most %d.", l.MaxQoS)
	return all
}

// describeTopics describes the topics that clients may use under the given ACL file.
func (c *Config) describeTopics(file string) string {
	authorizer := "the httpAclUrl server"
	if c.Auth.Functions.Authorize {
		authorizer = "a function of the program"
	}
	switch {
	case file != "" && c.HasAuthorizer():
		return "the topics that " + file + " and " + authorizer + " both allow"
	case file != "":
		return "the topics that " + file + " allows"
	case c.HasAuthorizer():
		return "the topics that " + authorizer + " allows"
	}
	return "all topics"
}

// describeOwnRules names the methods that can give a client other permissions than describeTopics
// says.
func (c *Config) describeOwnRules() (lines []string) {
	listeners := c.AllListeners()
	add := func(applies bool, method, text string) {
		names := namesOf(listeners, func(l *Listener) bool { return slices.Contains(l.Methods, method) })
		if applies && names != nil {
			lines = append(lines, "Exception"+onListeners(names, listeners)+": "+text)
		}
	}
	add(true, auth.LoginToken, "the claims acl and is_superuser of a token take precedence.")
	add(c.HTTP.Preset == "" || c.HTTP.Preset == hook.EMQX5, auth.LoginHTTP,
		"the fields acl and is_superuser in a response of httpLoginUrl take precedence.")
	add(c.HTTP.SuperuserURL != "", auth.LoginHTTP, "the superusers of httpSuperuserUrl may use all topics.")
	return lines
}

// describeExemptions names everyone to whom the logins and permissions of clients do not apply.
func (c *Config) describeExemptions() (lines []string) {
	for _, kind := range []struct {
		name  string
		count int
	}{{"bridges", len(c.Bridges)}, {"webhooks", len(c.Webhooks)}} {
		if kind.count > 0 {
			lines = append(lines, "Logins and permissions do not apply to this broker's "+kind.name+".")
		}
	}
	if c.Store.Type == StoreRocketMQ {
		lines = append(lines, "RocketMQ applications may use all topics that RocketMQ's own ACL allows.")
	}

	if c.Console.Port != Off {
		who := "anyone who can reach it may use all topics, without a password"
		if c.Console.UsersFile != "" || c.Console.Password != "" {
			who = "its users may use all topics, as far as their roles allow"
		}
		lines = append(lines, fmt.Sprintf("Console and API on port %s (%s): %s.", c.Console.Port, describeHosts(c.Console.Address), who))
	}
	return append(lines, "Root and the broker's own account may use all topics through commands, without a password.")
}
