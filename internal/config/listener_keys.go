package config

import (
	"fmt"
	"io/fs"
	"net/netip"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// Listener holds the effective settings of one listener, whether it is predefined or declared by
// listener.NAME keys. Each field is documented by the key that sets it.
type Listener struct {
	Name        string
	Port        Port // Off for a Unix socket
	BindAddress []string
	IPv6Only    bool
	Socket      string
	SocketMode  fs.FileMode
	Protocol    string // one of the constants below
	TLS         TLS

	Methods        []string // includes anonymous if AllowAnonymous is true
	AllowAnonymous bool
	LoopbackOnly   bool // see Auth.LoopbackOnly
	TrustUsername  bool
	PasswordFile   string
	CertUser       string
	BindClientID   string
	ACLFile        string

	MaxConn            int
	MaxQoS             int
	TopicAliases       int
	AllowEmptyClientID bool
	AssignedIDPrefix   string

	AllowedOrigins    []string
	Balancers         []netip.Prefix
	ProxyCertificates bool
	Forwarders        []netip.Prefix

	predefined bool
	globalKeys map[string]string // see Key
}

// Values of Listener.Protocol.
const (
	ProtocolMQTT      = "mqtt"
	ProtocolWebSocket = "websocket"
	ProtocolQUIC      = "quic"
)

func listenerSection() section {
	return newSection("listener", func(c *Config) *map[string]*Listener { return &c.Listeners.Named }, func(s instance[Listener]) []Key {
		var all []Key
		for _, group := range []func(instance[Listener]) []Key{addressFields, tlsFields, accessFields, clientFields} {
			all = append(all, group(s)...)
		}
		return all
	})
}

func addressFields(s instance[Listener]) []Key {
	return []Key{
		field(s, "port", "", ports(), func(l *Listener) *Port { return &l.Port },
			"Port of an additional listener called NAME. Every listener needs either a port or a socket. See docs/guides/listeners.md."),
		field(s, "bindAddress", "", hosts(), func(l *Listener) *[]string { return &l.BindAddress },
			"Addresses that the port binds to. Default: bindAddress if it is set, all interfaces if the listener has an "+
				"authentication method, otherwise localhost."),
		field(s, "ipv6Only", "false", bools(), func(l *Listener) *bool { return &l.IPv6Only },
			"With bindAddress=::, do not accept IPv4 connections, so that another listener can use the same port on 0.0.0.0."),
		field(s, "socket", "", files(), func(l *Listener) *string { return &l.Socket },
			"Path of a Unix socket to listen on instead of a port. A relative path is resolved against the conf directory."),
		field(s, "socketMode", "0660", fileModes(), func(l *Listener) *fs.FileMode { return &l.SocketMode },
			"Permissions of the Unix socket. A client needs write permission to connect."),
		field(s, "protocol", ProtocolMQTT, oneOf(ProtocolMQTT, ProtocolWebSocket, ProtocolQUIC),
			func(l *Listener) *string { return &l.Protocol },
			"Whether clients speak MQTT over TCP, WebSocket or QUIC. QUIC uses a UDP port, and requires certFile."),
		field(s, "maxConn", "0", ints(0, 10_000_000), func(l *Listener) *int { return &l.MaxConn },
			"Maximum number of concurrent connections to this listener. 0 means that only the global maxConn applies."),
		field(s, "allowedOrigins", "", origins(), func(l *Listener) *[]string { return &l.AllowedOrigins },
			"Overrides allowedOrigins. If neither is set, the default depends on this listener's authentication methods."),
		field(s, "proxyProtocolTrustedIPs", "", prefixesOrOff(), func(l *Listener) *[]netip.Prefix { return &l.Balancers },
			"Overrides proxyProtocolTrustedIPs. off means none."),
		field(s, "proxyProtocolCertificates", "", bools(), func(l *Listener) *bool { return &l.ProxyCertificates },
			"Overrides proxyProtocolCertificates."),
		field(s, "forwardedForTrustedIPs", "", prefixesOrOff(), func(l *Listener) *[]netip.Prefix { return &l.Forwarders },
			"Overrides forwardedForTrustedIPs. off means none."),
	}
}

func tlsFields(s instance[Listener]) []Key {
	return []Key{
		field(s, "certFile", "", files(), func(l *Listener) *string { return &l.TLS.CertFile },
			"Server certificate chain in PEM format. Setting it enables TLS. The global TLS keys do not apply to this listener.",
			reloadable),
		field(s, "keyFile", "", files(), func(l *Listener) *string { return &l.TLS.KeyFile },
			"Private key of the server certificate, in PEM format. If it is encrypted, set sslServerKeyPassword.", reloadable),
		field(s, "caFile", "", files(), func(l *Listener) *string { return &l.TLS.ClientCAFile },
			"CAs that issue client certificates, in PEM format. Any certificate that a client presents is verified. "+
				"Intermediate CAs in this file also complete the chain of certFile.", reloadable),
		field(s, "caDir", "", files(), func(l *Listener) *string { return &l.TLS.ClientCADir },
			"Directory of further CAs. As in OpenSSL, only the files that openssl rehash has named admit clients.", reloadable),
		field(s, "caForChainOnly", "false", bools(), func(l *Listener) *bool { return &l.TLS.SkipClientCert },
			"Use caFile and caDir only to complete the chain of certFile, and do not ask clients for a certificate.", reloadable),
		field(s, "crlFile", "", files(), func(l *Listener) *string { return &l.TLS.CRLFile },
			"Certificate revocation lists in PEM or DER format, signed by this listener's CAs."),
		field(s, "requireCertificate", "false", bools(), func(l *Listener) *bool { return &l.TLS.RequireClientCert },
			"Require clients to present a certificate issued by one of this listener's CAs. Without TLS, require one that a "+
				"load balancer has verified; see proxyProtocolCertificates.", reloadable, mustAgree, comparedIfEnabled(s.name)),
		field(s, "tlsMinVersion", "1.2", oneOf("1.0", "1.1", "1.2", "1.3"), func(l *Listener) *string { return &l.TLS.MinVersion },
			"Oldest TLS version that clients may use.", reloadable),
		field(s, "ciphers", "", cipherLists(), func(l *Listener) *[]string { return &l.TLS.Ciphers },
			"Cipher suites for TLS 1.2 and older. TLS 1.3 suites cannot be changed. Default: the secure suites with forward secrecy.",
			reloadable),
	}
}

func accessFields(s instance[Listener]) []Key {
	ifEnabled := comparedIfEnabled(s.name)
	return []Key{
		field(s, "login", "", methodLists(), func(l *Listener) *[]string { return &l.Methods },
			"Authentication methods. Default: file if the listener has its own passwordFile, certificate if it has its own "+
				"certificateUser, and the global methods if it has neither.", mustAgreeAs(withoutAnonymous), ifEnabled),
		field(s, "passwordFile", "", files(), func(l *Listener) *string { return &l.PasswordFile }, "Overrides passwordFile."),
		field(s, "certificateUser", "", certificateUsers(), func(l *Listener) *string { return &l.CertUser },
			"Overrides certificateUser.", mustAgreeAs(certificateField), ifEnabled),
		field(s, "allowAnonymous", "", bools(), func(l *Listener) *bool { return &l.AllowAnonymous },
			"Accept clients without authentication. Default: allowAnonymous if the listener uses the global methods, otherwise false.",
			mustAgree, ifEnabled),
		field(s, "trustUsername", "false", bools(), func(l *Listener) *bool { return &l.TrustUsername },
			"If anonymous is the only method, accept the user name that a client sends without checking it, as mosquitto does "+
				"without a password file. Any client can then use any user's permissions and sessions.", mustAgree, ifEnabled),
		field(s, "bindClientId", "", bindings(), func(l *Listener) *string { return &l.BindClientID }, "Overrides bindClientId.",
			mustAgree, ifEnabled),
		field(s, "aclFile", "", files(), func(l *Listener) *string { return &l.ACLFile },
			"Overrides aclFile. off means that no file restricts this listener's clients.", mustAgreeAs(noRules), ifEnabled),
	}
}

func clientFields(s instance[Listener]) []Key {
	return []Key{
		field(s, "maxQos", "2", ints(0, 2), func(l *Listener) *int { return &l.MaxQoS },
			"Highest QoS. Subscriptions are downgraded to it, and a client that publishes with a higher QoS is disconnected with 0x9B."),
		field(s, "topicAliasMaximum", "", ints(0, 65535), func(l *Listener) *int { return &l.TopicAliases },
			"Overrides topicAliasMaximum."),
		field(s, "allowEmptyClientId", "true", bools(), func(l *Listener) *bool { return &l.AllowEmptyClientID },
			"Assign an ID to a client that sends none. If false, such a client is refused with 0x85."),
		field(s, "assignedClientIdPrefix", "", texts(), func(l *Listener) *string { return &l.AssignedIDPrefix },
			"Start of the IDs that are assigned to clients. Default: auto-."),
	}
}

func certificateUsers() kind[string] {
	return oneOf(auth.CommonName, auth.Subject, auth.DNSName, auth.URIName, auth.EmailName)
}

func bindings() kind[string] {
	return oneOf(string(auth.BindOff), string(auth.BindEqual), string(auth.BindPrefix), string(auth.BindReplace))
}

func fileModes() kind[fs.FileMode] {
	return kind[fs.FileMode]{
		allowed: "octal permissions from 0000 to 0777",
		parse: func(s string) (fs.FileMode, error) {
			n, err := strconv.ParseUint(s, 8, 9)
			return fs.FileMode(n), err
		},
		format: func(m fs.FileMode) string { return fmt.Sprintf("%04o", uint32(m)) },
	}
}

// cipherLists parses a list of cipher suites. It rejects the security levels above OpenSSL's usual
// default of 2, because they also demand longer keys in certificates, which we do not enforce.
func cipherLists() kind[[]string] {
	const allowed = "a list in OpenSSL's notation such as ECDHE+AESGCM:!AES128, without a @SECLEVEL above 2"
	return list(":, ;", allowed, func(s string) error {
		if _, level, _ := strings.Cut(s, "@SECLEVEL="); level >= "3" {
			return errNotAllowed
		}
		return nil
	})
}
