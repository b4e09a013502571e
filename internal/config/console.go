package config

import (
	"strings"
)

// consoleKeys are about the console and the API.
func consoleKeys() []Key {
	return []Key{
		key(ConnectConf, "consolePort", "9091", ports(), func(c *Config) *Port { return &c.Console.Port },
			"Console for browsers, and API for programs: see docs/console.md. When another program has the port, the node runs without a console, and the log says so. Default: off where clients have to log in or aclFile is set, unless there is a consoleUsers or consolePassword."),
		key(ConnectConf, "consoleAddress", "", hosts(), func(c *Config) *[]string { return &c.Console.Address },
			"Addresses that consolePort listens on. Other machines need consoleUsers or consolePassword. Default: all interfaces when there is one of these, else localhost, where nobody has to log in."),
		key(ConnectConf, "consoleUsers", "", files(), func(c *Config) *string { return &c.Console.UsersFile },
			"Who may use the console and the API: lines of name:hash:role. rocketmqtt passwd --role operator FILE USER writes it. Roles are viewer, operator and publisher. A change takes effect within a second. A relative path starts at the conf directory."),
		key(ConnectConf, "consolePassword", "", texts(), func(c *Config) *string { return &c.Console.Password },
			"Password of the user admin, an operator: enough for a container, without a file.", exact, secret),
	}
}

// console decides who reaches the console: without users only this machine, and not where its users would get around the login of clients. An update must not end a node
// that worked before, so a port that nobody has asked for gives way to other keys.
func (l *loader) console(confDir string) {
	c := l.config
	c.Console.UsersFile = resolve(confDir, c.Console.UsersFile)
	login := l.set("consoleUsers", "consolePassword")
	if !l.set("consoleAddress") {
		c.Console.Address, l.why["consoleAddress"] = []string{localhost}, "default: there is no consoleUsers"
		if login {
			c.Console.Address, l.why["consoleAddress"] = []string{allInterfaces}, "default: there is a login"
		}
	}
	if !l.set("consolePort") {
		other := l.portOf(c.Console.Port)
		switch {
		case !login && (c.Authenticated() || c.ACL.File != ""):
			c.Console.Port, l.why["consolePort"] = Off, "default: there is neither consoleUsers nor consolePassword, and clients may not do everything"
		case other != "":
			c.Console.Port, l.why["consolePort"] = Off, "default: "+other+" has the port"
		}
	}
	if c.Console.Port == Off {
		return
	}
	if !login && !onLoopback(c.Console.Address) {
		l.fail("%s=%s opens the console to other machines, and nobody would have to log in: set consoleUsers or consolePassword", l.where("consoleAddress"), strings.Join(c.Console.Address, ","))
	}
	if other := l.portOf(c.Console.Port); other != "" {
		l.fail("%s and %s are both %s", l.where(other), l.where("consolePort"), c.Console.Port)
	}
	const short = 8
	if n := len(c.Console.Password); n > 0 && n < short {
		l.warn("%s: a password of %d characters can be guessed", l.where("consolePassword"), n)
	}
}

// portOf names the listener that has a port; empty: none has.
func (l *loader) portOf(port Port) string {
	c := l.config
	for _, p := range []struct {
		key  string
		port Port
	}{{"mqttPort", c.Listeners.TCP.Port}, {"mqttTlsPort", c.Listeners.TLS.Port}, {"mqttWsPort", c.Listeners.WS.Port}, {"mqttWssPort", c.Listeners.WSS.Port}, {"exporterPort", c.Metrics.Port}} {
		if p.port == port && port > 0 {
			return p.key
		}
	}
	return ""
}
