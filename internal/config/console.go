package config

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// consoleKeys are about the console and the API.
func consoleKeys() []Key {
	return []Key{
		key(ConnectConf, "consolePort", "9091", ports(), func(c *Config) *Port { return &c.ConsolePort },
			"Console for browsers, and API for programs: see docs/console.md. When another program has the port, the node runs without a console, and the log says so. Default: off where clients have to log in or aclFile is set, unless there is a consoleUsers or consolePassword."),
		key(ConnectConf, "consoleAddress", "", hosts(), func(c *Config) *[]string { return &c.ConsoleAddress },
			"Addresses that consolePort listens on. Other machines need consoleUsers or consolePassword. Default: all interfaces when there is one of these, else localhost, where nobody has to log in."),
		key(ConnectConf, "consoleUsers", "", files(), func(c *Config) *string { return &c.ConsoleUsers },
			"Who may use the console and the API: lines of name:hash:role. rocketmqtt passwd --role operator FILE USER writes it. Roles are viewer, operator and publisher. A change takes effect within a second. A relative path starts at the conf directory."),
		key(ConnectConf, "consolePassword", "", texts(), func(c *Config) *string { return &c.ConsolePassword },
			"Password of the user admin, an operator: enough for a container, without a file.", exact, secret),
	}
}

// Operators reads who may use the console, of ConsoleUsers and ConsolePassword.
func (c *Config) Operators() (*operator.Users, error) {
	var b []byte
	var err error
	if c.ConsoleUsers != "" {
		if b, err = readFile(c.ConsoleUsers); err != nil {
			return nil, err
		}
		if b, err = text(b); err != nil {
			return nil, fmt.Errorf("%s: %w", c.ConsoleUsers, err)
		}
	}
	if c.ConsolePassword != "" {
		if b, err = operator.WithAdmin(b, c.ConsolePassword); err != nil {
			return nil, fmt.Errorf("%s: %w", c.ConsoleUsers, err)
		}
	}
	u, err := operator.ParseUsers(b)
	var at *auth.LineError
	if errors.As(err, &at) {
		return nil, fmt.Errorf("%s:%d: %w", c.ConsoleUsers, at.Line, at.Err)
	}
	return u, err
}

// console decides who reaches the console: without users only this machine, and not where its users would get around the login of clients. An update must not end a node
// that worked before, so a port that nobody has asked for gives way to other keys.
func (l *loader) console(confDir string) {
	c := l.config
	c.ConsoleUsers = resolve(confDir, c.ConsoleUsers)
	login := l.set("consoleUsers", "consolePassword")
	if !l.set("consoleAddress") {
		c.ConsoleAddress, l.why["consoleAddress"] = []string{localhost}, "default: there is no consoleUsers"
		if login {
			c.ConsoleAddress, l.why["consoleAddress"] = []string{allInterfaces}, "default: there is a login"
		}
	}
	if !l.set("consolePort") {
		other := l.portOf(c.ConsolePort)
		switch {
		case !login && (c.Authenticated() || c.ACLFile != ""):
			c.ConsolePort, l.why["consolePort"] = Off, "default: there is neither consoleUsers nor consolePassword, and clients may not do everything"
		case other != "":
			c.ConsolePort, l.why["consolePort"] = Off, "default: "+other+" has the port"
		}
	}
	if c.ConsolePort == Off {
		return
	}
	if !login && !onLoopback(c.ConsoleAddress) {
		l.fail("%s=%s opens the console to other machines, and nobody would have to log in: set consoleUsers or consolePassword", l.where("consoleAddress"), strings.Join(c.ConsoleAddress, ","))
	}
	if other := l.portOf(c.ConsolePort); other != "" {
		l.fail("%s and %s are both %s", l.where(other), l.where("consolePort"), c.ConsolePort)
	}
	if login {
		l.checkOperators()
	}
}

func (l *loader) checkOperators() {
	c := l.config
	u, err := c.Operators()
	if err != nil {
		l.fail("%s: %w", l.where("consoleUsers"), err)
		return
	}
	if u.Count() == 0 {
		l.warn("%s: %s has no user: rocketmqtt passwd --role operator %s USER adds one", l.where("consoleUsers"), c.ConsoleUsers, c.ConsoleUsers)
	}
	const short = 8
	if n := len(c.ConsolePassword); n > 0 && n < short {
		l.warn("%s: a password of %d characters can be guessed", l.where("consolePassword"), n)
	}
	if _, err := os.Stat(c.ConsoleUsers); err == nil {
		l.warnOfReaders("consoleUsers", c.ConsoleUsers)
	}
}

// portOf names the listener that has a port; empty: none has.
func (l *loader) portOf(port Port) string {
	c := l.config
	for _, p := range []struct {
		key  string
		port Port
	}{{"mqttPort", c.MQTTPort}, {"mqttTlsPort", c.TLSPort}, {"mqttWsPort", c.WSPort}, {"mqttWssPort", c.WSSPort}, {"exporterPort", c.ExporterPort}} {
		if p.port == port && port > 0 {
			return p.key
		}
	}
	return ""
}
