package config

import (
	"strings"
)

// consoleKeys returns the keys of the web console and the HTTP API.
func consoleKeys() []Key {
	return []Key{
		key(ConnectConf, "consolePort", "9091", ports(), func(c *Config) *Port { return &c.Console.Port },
			"Port of the web console and the HTTP API; see docs/operate/console.md. "+
				"If the port is in use, the node logs a warning and runs without a console. "+
				"If clients must authenticate, or aclFile or httpAclUrl is set, "+
				"the default is off unless consoleUsers or consolePassword is set."),
		key(ConnectConf, "consoleAddress", "", hosts(), func(c *Config) *[]string { return &c.Console.Address },
			"Addresses that consolePort listens on. Access from other machines requires consoleUsers or consolePassword. "+
				"Default: all interfaces if one of them and consoleCertFile are set, otherwise localhost."),
		key(ConnectConf, "consoleUsers", "", files(), func(c *Config) *string { return &c.Console.UsersFile },
			"File that lists the users of the console and the API, one name:hash:role per line. "+
				"Edit it with rocketmqtt passwd --role operator FILE USER. "+
				"The roles are viewer, operator, publisher and provisioner. "+
				"Changes take effect within a second. A relative path is resolved against the conf directory."),
		key(ConnectConf, "consolePassword", "", texts(), func(c *Config) *string { return &c.Console.Password },
			"Password of the console user admin, which has the operator role. "+
				"Use it instead of consoleUsers where a file is inconvenient, such as in a container.", keepSpaces, secret),
		key(ConnectConf, "consoleCertFile", "", files(), func(c *Config) *string { return &c.Console.CertFile },
			"Certificate chain of consolePort in PEM format. If it is set, the port serves only HTTPS. "+
				"A renewed certificate takes effect without a restart."),
		key(ConnectConf, "consoleKeyFile", "", files(), func(c *Config) *string { return &c.Console.KeyFile },
			"Private key of consoleCertFile in PEM format."),
		key(ServiceConf, "maxTopicTreeBytes", "", sizes(0, 64<<30), func(c *Config) *int64 { return &c.Console.TopicTreeBytes },
			"Memory limit of the console's topic tree, which uses about 150 bytes per topic. At the limit, it evicts quiet topics. "+
				"0 turns off the tree and the list of busiest topics. Other values below 4MB are raised to 4MB. "+
				"Default: about 3% of memoryLimit, at most 160MB."),
	}
}

// completeConsole decides who can reach the console. Without users, it is off by default if it
// would let local users bypass client authentication or the ACL.
//
// If consolePort is not set and another key uses its default port, the console is turned off. A
// valid configuration therefore never fails because of a port that it does not mention.
func (l *loader) completeConsole(confDir string) {
	c := l.config
	c.Console.UsersFile = resolve(confDir, c.Console.UsersFile)
	c.Console.CertFile, c.Console.KeyFile = resolve(confDir, c.Console.CertFile), resolve(confDir, c.Console.KeyFile)
	if (c.Console.CertFile == "") != (c.Console.KeyFile == "") {
		l.fail("TLS on consolePort needs both consoleCertFile and consoleKeyFile")
	}
	login := l.isSet("consoleUsers", "consolePassword")
	l.completeConsoleAddress(login)
	if !l.isSet("consolePort") {
		other := c.portKey(c.Console.Port)
		switch {
		case !login && c.RestrictsClients():
			c.Console.Port, l.reasons["consolePort"] = Off,
				"default: clients are restricted, and neither consoleUsers nor consolePassword is set"
		case other != "":
			c.Console.Port, l.reasons["consolePort"] = Off, "default: "+other+" uses the port"
		}
	}
	if c.Console.Port == Off {
		return
	}
	if !login && !onLoopback(c.Console.Address) {
		l.fail("%s=%s exposes the console to other machines without authentication: set consoleUsers or consolePassword",
			l.withSource("consoleAddress"), strings.Join(c.Console.Address, ","))
	}
	if other := c.portKey(c.Console.Port); other != "" {
		l.fail("%s and %s are both %s", l.withSource(other), l.withSource("consolePort"), c.Console.Port)
	}
	const minPasswordLength = 8
	if n := len(c.Console.Password); n > 0 && n < minPasswordLength {
		l.warn("%s: a password of %d characters is easy to guess", l.withSource("consolePassword"), n)
	}
}

// completeConsoleAddress opens the console to the network by default only if it has users and TLS.
// In the image, TLS is not required, because the operator chooses which ports to publish. That does
// not hold if the operator has confined the broker to localhost, as on the host's network.
func (l *loader) completeConsoleAddress(hasUsers bool) {
	const key = "consoleAddress"
	c := l.config
	address, why := localhost, "default: the console has no TLS"
	switch source := l.layerOf(key); {
	case source > imageLayer, source == imageLayer && hasUsers && c.AcceptsRemoteClients():
		return
	case !hasUsers:
		why = "default: the console has no users"
	case c.Console.CertFile != "":
		address, why = allInterfaces, "default: the console requires a password and TLS"
	}
	delete(l.settings, key)
	c.Console.Address, l.reasons[key] = []string{address}, why
}
