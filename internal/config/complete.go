package config

// complete applies the rules between keys: it fills in defaults that depend on other keys, and refuses what cannot work
// or is not safe.
func (l *loader) complete(confDir string) {
	l.chooseStore()
	l.p2p()
	l.rocketmq(confDir)
	l.firstTopics()
	l.events()
	l.login(confDir)
	l.config.ACL.File = resolve(confDir, l.config.ACL.File)
	l.checkACLHook()
	l.perListener()
	l.checkProxyCertificates()
	l.origins()
	l.listeners()
	l.console(confDir)
	l.transport(confDir)
	l.sizes()
}

// p2p: who has a RocketMQ may come from the Java proxy, which always delivers them.
func (l *loader) p2p() {
	if c := l.config; !l.set("p2p") {
		c.Topics.P2P = c.Store.Type == StoreRocketMQ
		l.why["p2p"] = "default: store=" + c.Store.Type
	}
}

// events keeps the messages about clients apart from what clients publish.
func (l *loader) events() {
	c := l.config
	if c.Topics.ClientEvents != "" && c.Topics.ClientEvents == c.RocketMQ.DefaultTopic {
		l.fail("%s and %s are both %s: clients may not publish to the first, and what they publish is in the second", l.where("clientEventTopic"), l.where("defaultTopic"), c.RocketMQ.DefaultTopic)
	}
}

// origins: a page that has to know a name and a password is no danger, wherever it comes from. A client's certificate is no such login, since browsers show it by themselves.
func (l *loader) origins() {
	if c := l.config; !l.set("allowedOrigins") && c.pagesMustLogIn() {
		c.Listeners.AllowedOrigins, l.why["allowedOrigins"] = []string{"*"}, "default: clients have to log in"
	}
}

func (l *loader) listeners() {
	c := l.config
	if !c.TLS.Enabled {
		for _, k := range []string{"mqttTlsPort", "mqttWssPort", "mqttTlsLogin", "mqttWssLogin", "mqttTlsBindAddress", "mqttWssBindAddress", "needClientAuth", "sslServerCertFile", "sslServerKeyFile", "sslCaCertFile", "sslCrlFile"} {
			if l.set(k) {
				l.warn("%s does nothing: enableTlsSever is false", l.where(k))
			}
		}
		c.Listeners.TLS.Port, c.Listeners.WSS.Port = Off, Off
		l.why["mqttTlsPort"], l.why["mqttWssPort"] = "enableTlsSever is false", "enableTlsSever is false"
	}
	if !c.Metrics.Enabled {
		c.Metrics.Port, l.why["exporterPort"] = Off, "enablePrometheus is false"
	}
	used := map[Port]string{}
	for _, p := range []struct {
		key  string
		port Port
	}{
		{"mqttPort", c.Listeners.TCP.Port},
		{"mqttTlsPort", c.Listeners.TLS.Port},
		{"mqttWsPort", c.Listeners.WS.Port},
		{"mqttWssPort", c.Listeners.WSS.Port},
		{"exporterPort", c.Metrics.Port},
	} {
		if p.port == Off {
			continue
		}
		if other, taken := used[p.port]; taken && p.port != 0 {
			l.fail("%s and %s are both %s", l.where(other), l.where(p.key), p.port)
		}
		used[p.port] = p.key
	}
	if c.Listeners.TCP.Port == Off && c.Listeners.TLS.Port == Off && c.Listeners.WS.Port == Off && c.Listeners.WSS.Port == Off {
		l.fail("every listener is off: set mqttPort, mqttWsPort, or enableTlsSever=true")
	}
}

// transport resolves the paths of the TLS files and checks that the keys that need a CA have one.
func (l *loader) transport(confDir string) {
	c := l.config
	c.TLS.CertFile, c.TLS.KeyFile, c.TLS.ClientCAFile = resolve(confDir, c.TLS.CertFile), resolve(confDir, c.TLS.KeyFile), resolve(confDir, c.TLS.ClientCAFile)
	c.TLS.CRLFile = resolve(confDir, c.TLS.CRLFile)
	if !c.TLS.Enabled {
		return
	}
	if c.TLS.RequireClientCert && c.TLS.ClientCAFile == "" {
		l.fail("%s: set sslCaCertFile to the authorities whose certificates clients may show", l.where("needClientAuth"))
		return
	}
	if c.TLS.CRLFile != "" && c.TLS.ClientCAFile == "" {
		l.fail("%s: set sslCaCertFile to the authorities whose certificates clients may show", l.where("sslCrlFile"))
	}
}

func (l *loader) sizes() {
	c := l.config
	if c.Connections.LowWater >= c.Connections.HighWater {
		l.fail("%s=%d must be below %s=%d", l.where("lowWater"), c.Connections.LowWater, l.where("highWater"), c.Connections.HighWater)
	}
	if int64(c.Connections.MaxPacket) > c.Store.SegmentSize/2 {
		l.fail("%s=%d must be at most half of %s=%d", l.where("maxPacketSizeInByte"), c.Connections.MaxPacket, l.where("segmentSize"), c.Store.SegmentSize)
	}
	if c.Store.RetentionBytes > 0 && c.Store.RetentionBytes < 2*c.Store.SegmentSize {
		l.fail("%s=%d must be 0 or at least twice %s=%d: the log shrinks by whole files", l.where("retentionBytes"), c.Store.RetentionBytes, l.where("segmentSize"), c.Store.SegmentSize)
	}
}
