package config

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
)

// summary says who gets in where, and what he may use, as people ask for it. It has no secret.
func (l *loader) summary() (access, limits []string) {
	c := l.config
	protocols := map[string]string{"mqtt": "MQTT", "mqttWs": "WebSocket", "mqttTls": "MQTT, TLS", "mqttWss": "WebSocket, TLS"}
	for _, on := range c.listenersInUse() {
		line := fmt.Sprintf("%-6s%-16s%-17s%s", on.Port, protocols[on.key], strings.ReplaceAll(strings.Join(on.BindAddress, ","), allInterfaces, "all interfaces"), strings.Join(l.waysIn(on.Methods), "; "))
		if len(on.Balancers) > 0 {
			line += "; load balancers: " + prefixes().format(on.Balancers)
		}
		access = append(access, line)
	}
	may := "everything"
	switch {
	case c.ACL.File != "" && c.HTTP.ACL.URL != "":
		may = "what " + c.ACL.File + " and the server of httpAclUrl both allow"
	case c.ACL.File != "":
		may = "what " + c.ACL.File + " allows"
	case c.HTTP.ACL.URL != "":
		may = "what the server of httpAclUrl allows"
	}
	access = append(access, "They may publish and read "+may+".")

	upTo := func(n int64) string {
		if n == 0 {
			return "any number"
		}
		return strconv.FormatInt(n, 10)
	}
	row := func(what, all, address, user string) {
		limits = append(limits, fmt.Sprintf("%-24s%-14s%-18s%s", what, all, address, user))
	}
	row("", "all clients", "of one address", "of one user")
	ofAddress, ofUser := c.ConnectionQuotas()
	row("connections", upTo(int64(c.Connections.Max)), upTo(int64(ofAddress)), upTo(int64(ofUser)))
	row("connects a second", "any number", upTo(int64(c.Quotas.AddressConnectRate)), upTo(int64(c.Quotas.UserConnectRate)))
	row("failed logins in a row", "any number", upTo(int64(c.Quotas.FailedLogins)), "any number")
	bytes := "any number"
	if c.Quotas.PublishBytes != 0 {
		bytes = sizes(0, c.Quotas.PublishBytes).format(c.Quotas.PublishBytes)
	}
	limits = append(limits,
		fmt.Sprintf("What a client may publish in a second: messages %s, bytes %s. A packet has up to %d bytes.", upTo(int64(c.Quotas.PublishRate)), bytes, c.Connections.MaxPacket),
		fmt.Sprintf("It subscribes to up to %d topic filters. %d sessions outlive their connections.", c.Sessions.MaxSubscriptions, c.Sessions.MaxPersistent))
	return access, limits
}

// waysIn says how clients log in: by own, or where that is nil, as everywhere.
func (l *loader) waysIn(own []string) (all []string) {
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
			all = append(all, "as "+base+" decides")
		case auth.LoginSignature:
			all = append(all, "signature, as user "+c.Auth.Username)
		case auth.LoginCertificate:
			all = append(all, "client certificate")
		case auth.LoginAnonymous:
			if here {
				all = append(all, "without login, from this machine")
			} else {
				all = append(all, "without login")
			}
		}
	}
	return all
}
