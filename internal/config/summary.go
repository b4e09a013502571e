package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
)

// summary describes who can connect to each port and which limits apply. It contains no secrets.
func (l *loader) summary() (access, limits []string) {
	c := l.config
	listeners := c.AllListeners()
	var files []string
	for _, listener := range listeners {
		access = append(access, l.describeListener(listener))
		if !slices.Contains(files, listener.ACLFile) {
			files = append(files, listener.ACLFile)
		}
	}
	for _, file := range files {
		names := namesOf(listeners, func(one *Listener) bool { return one.ACLFile == file })
		access = append(access, "Clients"+onListeners(names, listeners)+" may publish to and read "+c.describeTopics(file)+".")
	}

	formatLimit := func(n int64) string {
		if n == 0 {
			return "unlimited"
		}
		return strconv.FormatInt(n, 10)
	}
	row := func(what, all, address, user string) {
		limits = append(limits, fmt.Sprintf("%-24s%-14s%-18s%s", what, all, address, user))
	}
	row("", "all clients", "per address", "per user")
	perAddress, perUser := c.ConnectionQuotas()
	row("connections", formatLimit(int64(c.Connections.Max)), formatLimit(int64(perAddress)), formatLimit(int64(perUser)))
	row("connects per second", "unlimited", formatLimit(int64(c.Quotas.AddressConnectRate)), formatLimit(int64(c.Quotas.UserConnectRate)))
	row("failed logins in a row", "unlimited", formatLimit(int64(c.Quotas.FailedLogins)), "unlimited")
	bytes := "unlimited"
	if c.Quotas.PublishBytes != 0 {
		bytes = sizes(0, c.Quotas.PublishBytes).format(c.Quotas.PublishBytes)
	}
	limits = append(limits,
		fmt.Sprintf("Messages per second per client: %s. Bytes per second per client: %s. Packet size: %d bytes.",
			formatLimit(int64(c.Quotas.PublishRate)), bytes, c.Connections.MaxPacket),
		fmt.Sprintf("Topic filters per client: %d. Persistent sessions: %d.", c.Sessions.MaxSubscriptions, c.Sessions.MaxPersistent))
	if c.Quotas.IsolateUsers {
		limits = append(limits, "One user gets at most 80% of each limit that all clients share (isolateUsers).")
	}
	return access, limits
}

func (l *loader) describeListener(one *Listener) string {
	protocol := map[string]string{ProtocolMQTT: "MQTT", ProtocolWebSocket: "WebSocket", ProtocolQUIC: "QUIC"}[one.Protocol]
	if one.TLS.Enabled {
		protocol += ", TLS"
	}
	port, where := one.Port.String(), strings.ReplaceAll(strings.Join(one.BindAddress, ","), allInterfaces, "all interfaces")
	if one.Socket != "" {
		port, where = "unix", one.Socket
	}
	line := fmt.Sprintf("%-6s%-16s%-16s %s", port, protocol, where, strings.Join(l.describeMethods(one), "; "))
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

// describeTopics describes the topics that clients may use under the given ACL file.
func (c *Config) describeTopics(file string) string {
	switch {
	case file != "" && c.HTTP.ACL.URL != "":
		return "the topics that " + file + " and the httpAclUrl server both allow"
	case file != "":
		return "the topics that " + file + " allows"
	case c.HTTP.ACL.URL != "":
		return "the topics that the httpAclUrl server allows"
	}
	return "all topics"
}

// describeMethods describes a listener's authentication methods.
func (l *loader) describeMethods(one *Listener) (all []string) {
	c := l.config
	if len(one.Methods) == 0 {
		return []string{"nobody"}
	}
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
			base := redact.URL(c.HTTP.Login.URL)
			all = append(all, "HTTP server "+base)
		case auth.LoginSignature:
			all = append(all, "signature, as user "+c.Auth.Username)
		case auth.LoginFunction:
			all = append(all, "a function of the program")
		case auth.LoginCertificate:
			all = append(all, "client certificate")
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
	return all
}
