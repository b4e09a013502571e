package config

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
)

// summary describes who can connect to each port and which limits apply. It contains no secrets.
func (l *loader) summary() (access, limits []string) {
	c := l.config
	protocols := map[string]string{"mqtt": "MQTT", "mqttWs": "WebSocket", "mqttTls": "MQTT, TLS", "mqttWss": "WebSocket, TLS"}
	for _, listener := range c.listenersInUse() {
		line := fmt.Sprintf("%-6s%-16s%-17s%s",
			listener.Port, protocols[listener.key], strings.ReplaceAll(strings.Join(listener.BindAddress, ","),
				allInterfaces, "all interfaces"), strings.Join(l.describeMethods(listener.Methods), "; "))
		if len(listener.Balancers) > 0 {
			line += "; load balancers: " + prefixes().format(listener.Balancers)
		}
		access = append(access, line)
	}
	topics := "all topics"
	switch {
	case c.ACL.File != "" && c.HTTP.ACL.URL != "":
		topics = "the topics that " + c.ACL.File + " and the httpAclUrl server both allow"
	case c.ACL.File != "":
		topics = "the topics that " + c.ACL.File + " allows"
	case c.HTTP.ACL.URL != "":
		topics = "the topics that the httpAclUrl server allows"
	}
	access = append(access, "Clients may publish to and read "+topics+".")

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
	return access, limits
}

// describeMethods describes a listener's authentication methods. The argument is the listener's own
// list of methods, or nil if it uses the global ones.
func (l *loader) describeMethods(own []string) (all []string) {
	c := l.config
	names, here := own, false
	if own == nil {
		names = c.Auth.Methods
		if c.Auth.AllowAnonymous && !strings.Contains(strings.Join(names, ","), auth.LoginAnonymous) {
			names, here = append(append([]string{}, names...), auth.LoginAnonymous), c.Auth.LoopbackOnly
		}
	}
	for _, name := range names {
		switch name {
		case auth.LoginFile:
			users := ""
			if n, ok := l.entries["passwordFile"]; ok {
				users = fmt.Sprintf(", users: %d", n)
			}
			all = append(all, "password in "+c.Auth.PasswordFile+users)
		case auth.LoginToken:
			all = append(all, "token (JWT)")
		case auth.LoginHTTP:
			base := redact.URL(c.HTTP.Login.URL)
			all = append(all, "HTTP server "+base)
		case auth.LoginSignature:
			all = append(all, "signature, as user "+c.Auth.Username)
		case auth.LoginCertificate:
			all = append(all, "client certificate")
		case auth.LoginAnonymous:
			if here {
				all = append(all, "anonymous, from this machine only")
			} else {
				all = append(all, "anonymous")
			}
		}
	}
	return all
}
