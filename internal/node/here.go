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

// FindNode says how this machine reaches the node that runs with cfg: at addr, over TLS unless that is nil.
func FindNode(cfg *config.Config) (addr string, secure *tls.Config, err error) {
	host := reachable(cfg.Listeners.BindAddress)
	if cfg.Listeners.TCP.Port != config.Off {
		return net.JoinHostPort(host, cfg.Listeners.TCP.Port.String()), nil, nil
	}
	if cfg.Listeners.TLS.Port == config.Off {
		return "", nil, errors.New("the configuration has neither mqttPort nor mqttTlsPort: name an address")
	}
	own, err := loadServerTLS(cfg)
	if err != nil {
		return "", nil, err
	}
	secure = &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection knows the one certificate that is right, whatever its names
		VerifyConnection: func(s tls.ConnectionState) error {
			if !bytes.Equal(s.PeerCertificates[0].Raw, own.Certificates[0].Certificate[0]) {
				return errors.New("this is not the certificate in sslServerCertFile")
			}
			return nil
		},
	}
	return net.JoinHostPort(host, cfg.Listeners.TLS.Port.String()), secure, nil
}

// SocketPath is where the node that runs with cfg answers the commands of its user.
func SocketPath(cfg *config.Config) string { return filepath.Join(cfg.Store.DataDir, socketName) }

// SignatureLogin is the login that cfg itself offers to a client; empty: it offers none.
func SignatureLogin(cfg *config.Config, client string) Login {
	if cfg.Auth.Username == "" {
		return Login{}
	}
	return Login{User: cfg.Auth.Username, Password: auth.Password(cfg.Auth.SecretKey, client)}
}
