package config

import (
	"slices"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
)

func quicKeys() []Key {
	return []Key{
		key(ConnectConf, "enableQuic", "false", bools(), func(c *Config) *bool { return &c.Listeners.QUIC },
			"Enables MQTT over QUIC on quicPort, with the certificate, authentication methods and bind addresses of mqttTlsPort. "+
				"It does not require enableTlsServer. Without a certificate, the broker logs a warning and starts without QUIC.",
			java, differs("uses sslServerCertFile, and allows one stream per connection")),
		key(ConnectConf, "quicPort", strconv.Itoa(quic.DefaultPort), ports(), func(c *Config) *Port { return &c.Listeners.QUICPort },
			"UDP port for MQTT over QUIC. Requires enableQuic=true.", java),
	}
}

// IsQUIC reports whether the listener uses QUIC, and thus a UDP port.
func (l *Listener) IsQUIC() bool { return l.Protocol == ProtocolQUIC }

// servesQUIC reports whether the predefined QUIC listener is on.
func (c *Config) servesQUIC() bool { return c.Listeners.QUIC && c.Listeners.QUICPort != Off }

// quicListener returns the predefined QUIC listener. It has the settings of the TLS listener, so
// that it admits nobody whom that one refuses.
func (c *Config) quicListener() *Listener {
	all := predefinedListeners()
	l := all[slices.IndexFunc(all, func(p predefined) bool { return p.name == "tls" })].listener(c)
	l.Name, l.Protocol, l.Port, l.globalKeys["port"] = ProtocolQUIC, ProtocolQUIC, c.Listeners.QUICPort, "quicPort"
	l.TLS.Enabled, l.Balancers, l.ProxyCertificates = true, nil, false
	return l
}

func (l *loader) turnOffQUIC(cause error) {
	l.warn("%s: starting without QUIC: %v", l.withSource("enableQuic"), cause)
	l.config.Listeners.QUICPort, l.reasons["quicPort"] = Off, "see the warning about enableQuic"
}

func (l *loader) checkQUICName() {
	if c := l.config; c.servesQUIC() && c.Listeners.Named[ProtocolQUIC] != nil {
		l.fail("a named listener is called quic: rename it")
	}
}

// checkNamedQUIC rejects the settings that a named QUIC listener cannot have.
func (l *loader) checkNamedQUIC(one *Listener) {
	protocol := l.withSource(one.Key("protocol"))
	switch {
	case !one.IsQUIC():
	case one.Socket != "":
		l.fail("%s: QUIC needs a port instead of a Unix socket", protocol)
	case !one.TLS.Enabled:
		l.fail("%s: QUIC is always encrypted: set %s", protocol, one.Key("certFile"))
	case len(one.Balancers) > 0:
		l.fail("%s: QUIC has no PROXY headers: remove %s", protocol, one.Key("proxyProtocolTrustedIPs"))
	}
}
