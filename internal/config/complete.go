package config

import (
	"errors"
	"time"
)

// complete applies the rules between keys: it fills in defaults that depend on other keys, and refuses what cannot work
// or is not safe.
func (l *loader) complete(confDir string) {
	l.chooseStore()
	l.p2p()
	l.rocketmq(confDir)
	l.firstTopics()
	l.events()
	l.login(confDir)
	l.permissions(confDir)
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
		c.P2P = c.Store == StoreRocketMQ
		l.why["p2p"] = "default: store=" + c.Store
	}
}

// events keeps the messages about clients apart from what clients publish.
func (l *loader) events() {
	c := l.config
	if c.ClientEventTopic != "" && c.ClientEventTopic == c.DefaultTopic {
		l.fail("%s and %s are both %s: clients may not publish to the first, and what they publish is in the second", l.where("clientEventTopic"), l.where("defaultTopic"), c.DefaultTopic)
	}
}

// origins: a page that has to know a name and a password is no danger, wherever it comes from. A client's certificate is no such login, since browsers show it by themselves.
func (l *loader) origins() {
	if c := l.config; !l.set("allowedOrigins") && c.pagesMustLogIn() {
		c.AllowedOrigins, l.why["allowedOrigins"] = []string{"*"}, "default: clients have to log in"
	}
}

func (l *loader) listeners() {
	c := l.config
	if !c.TLS {
		for _, k := range []string{"mqttTlsPort", "mqttWssPort", "mqttTlsLogin", "mqttWssLogin", "mqttTlsBindAddress", "mqttWssBindAddress", "needClientAuth", "sslServerCertFile", "sslServerKeyFile", "sslCaCertFile", "sslCrlFile"} {
			if l.set(k) {
				l.warn("%s does nothing: enableTlsSever is false", l.where(k))
			}
		}
		c.TLSPort, c.WSSPort = Off, Off
		l.why["mqttTlsPort"], l.why["mqttWssPort"] = "enableTlsSever is false", "enableTlsSever is false"
	}
	if !c.Exporter {
		c.ExporterPort, l.why["exporterPort"] = Off, "enablePrometheus is false"
	}
	used := map[Port]string{}
	for _, p := range []struct {
		key  string
		port Port
	}{
		{"mqttPort", c.MQTTPort},
		{"mqttTlsPort", c.TLSPort},
		{"mqttWsPort", c.WSPort},
		{"mqttWssPort", c.WSSPort},
		{"exporterPort", c.ExporterPort},
	} {
		if p.port == Off {
			continue
		}
		if other, taken := used[p.port]; taken && p.port != 0 {
			l.fail("%s and %s are both %s", l.where(other), l.where(p.key), p.port)
		}
		used[p.port] = p.key
	}
	if c.MQTTPort == Off && c.TLSPort == Off && c.WSPort == Off && c.WSSPort == Off {
		l.fail("every listener is off: set mqttPort, mqttWsPort, or enableTlsSever=true")
	}
}

// transport finds the TLS files and sees that they can be used.
func (l *loader) transport(confDir string) {
	c := l.config
	c.TLSCert, c.TLSKey, c.TLSClientCA = resolve(confDir, c.TLSCert), resolve(confDir, c.TLSKey), resolve(confDir, c.TLSClientCA)
	c.TLSRevoked = resolve(confDir, c.TLSRevoked)
	if !c.TLS {
		return
	}
	if c.TLSClientAuth && c.TLSClientCA == "" {
		l.fail("%s: set sslCaCertFile to the authorities whose certificates clients may show", l.where("needClientAuth"))
		return
	}
	_, err := c.TLSConfig()
	var bad *tlsFileError
	switch {
	case errors.As(err, &bad):
		l.fail("%s: %w", l.where(bad.key), bad.err)
	case err != nil:
		l.fail("TLS: %w", err)
	default:
		l.checkRevoked()
	}
}

func (l *loader) checkRevoked() {
	c := l.config
	if c.TLSRevoked != "" && c.TLSClientCA == "" {
		l.fail("%s: set sslCaCertFile to the authorities whose certificates clients may show", l.where("sslCrlFile"))
		return
	}
	r, err := c.Revoked()
	switch {
	case err != nil:
		l.fail("%s: %w", l.where("sslCrlFile"), err)
	case r != nil && r.Expired(time.Now()):
		l.warn("%s: a list in %s has expired: fetch a new one; what it says counts all the same", l.where("sslCrlFile"), c.TLSRevoked)
	}
}

func (l *loader) sizes() {
	c := l.config
	if c.LowWater >= c.HighWater {
		l.fail("%s=%d must be below %s=%d", l.where("lowWater"), c.LowWater, l.where("highWater"), c.HighWater)
	}
	if int64(c.MaxPacket) > c.SegmentSize/2 {
		l.fail("%s=%d must be at most half of %s=%d", l.where("maxPacketSizeInByte"), c.MaxPacket, l.where("segmentSize"), c.SegmentSize)
	}
	if c.RetentionBytes > 0 && c.RetentionBytes < 2*c.SegmentSize {
		l.fail("%s=%d must be 0 or at least twice %s=%d: the log shrinks by whole files", l.where("retentionBytes"), c.RetentionBytes, l.where("segmentSize"), c.SegmentSize)
	}
}
