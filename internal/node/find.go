package node

import (
	"bytes"
	"crypto/tls"
	"errors"
	"net"
	"path/filepath"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// FindNode returns the address at which this machine can reach the node that runs with cfg. It also
// returns the TLS configuration for the connection, which is nil if TLS is not used.
func FindNode(cfg *config.Config) (addr string, secure *tls.Config, err error) {
	if cfg.Listeners.TCP.Port != config.Off {
		return net.JoinHostPort(dialHost(cfg.Listeners.TCP.BindAddress), cfg.Listeners.TCP.Port.String()), nil, nil
	}
	if cfg.Listeners.TLS.Port == config.Off {
		return "", nil, errors.New("both mqttPort and mqttTlsPort are off: specify the broker's address")
	}
	own, err := loadServerTLS(cfg)
	if err != nil {
		return "", nil, err
	}
	secure = &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection pins the certificate
		VerifyConnection: func(s tls.ConnectionState) error {
			if !bytes.Equal(s.PeerCertificates[0].Raw, own.Certificates[0].Certificate[0]) {
				return errors.New("the server's certificate does not match sslServerCertFile")
			}
			return nil
		},
	}
	return net.JoinHostPort(dialHost(cfg.Listeners.TLS.BindAddress), cfg.Listeners.TLS.Port.String()), secure, nil
}

// SocketPath returns the path of the Unix socket on which the node that runs with cfg serves local
// commands.
func SocketPath(cfg *config.Config) string { return filepath.Join(cfg.Store.DataDir, socketName) }

// SignatureCredentials returns the credentials with which the given client ID passes signature
// authentication. They are empty if cfg does not use that method.
func SignatureCredentials(cfg *config.Config, client string) Credentials {
	if cfg.Auth.Username == "" {
		return Credentials{}
	}
	return Credentials{User: cfg.Auth.Username, Password: auth.Password(cfg.Auth.SecretKey, client)}
}
