package admin

import "github.com/rocketmqtt/rocketmqtt/internal/base/certs"

// Endpoint is what a client has to know to connect to a listener.
type Endpoint struct {
	Listener
	Methods          []string // the authentication methods, as in the key login
	OnlyLocal        bool     // clients on other machines are refused
	BindsClientID    bool     // the user name is always a valid client ID, and others may not be
	NeedsCertificate bool     // the client has to present one

	Certificate *certs.Chain // nil without TLS
}

// Endpoints describes this node's listeners for MQTT, and the console's if it has TLS.
func (a *Admin) Endpoints() []Endpoint {
	if a.opts.Endpoints == nil {
		return nil
	}
	return a.opts.Endpoints()
}
