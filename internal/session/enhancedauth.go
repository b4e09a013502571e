package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
)

// enhanced is the state of enhanced authentication, for a client whose CONNECT names an
// authentication method [MQTT 5.0, 4.12]. Only the reader goroutine uses it.
type enhanced struct {
	method   string
	exchange auth.Exchange // nil unless an exchange is in progress
	data     []byte        // Authentication Data for CONNACK

	// The body and flags of the CONNECT that started the exchange.
	connect []byte
	flags   byte
}

// maxAuthData is the number of bytes reserved for Authentication Data when checking that CONNACK
// fits the client's Maximum Packet Size. SCRAM-SHA-256 needs 46.
const maxAuthData = 64

// checkAuthMethod checks the authentication method of a CONNECT, if it has one, and starts the
// exchange. A non-nil result refuses the CONNECT [MQTT-4.12.0-1].
func (li *login) checkAuthMethod(p *mqtt.Connect) *mqtt.Error {
	if !p.HasAuthMethod {
		return nil
	}
	method := string(p.AuthMethod)
	e := li.beginExchange(method, string(p.Username), p.HasUsername)
	if e == nil {
		return &mqtt.Error{
			Code: mqtt.BadAuthMethod, Reason: "the authentication method is not supported",
			LogFields: []any{"method", method, "hint", "users in passwordFile can use " + auth.ScramSHA256},
		}
	}
	li.enhanced = &enhanced{method: method, exchange: e, data: make([]byte, maxAuthData)}
	return nil
}

// beginExchange starts an authentication exchange. It returns nil if the method is not supported.
func (li *login) beginExchange(method, user string, hasUser bool) auth.Exchange {
	x, ok := li.env.opts.Auth.(auth.Exchanger)
	if !ok {
		return nil
	}
	return x.Begin(method, li.authRequest(user, hasUser))
}

// auth handles an AUTH packet from a connected client that is reauthenticating. Other packets
// continue to flow during the exchange. If reauthentication fails, the connection is closed
// [MQTT-4.12.1-2].
func (li *login) auth(h mqtt.Header, body []byte) error {
	a, err := li.authPacket(h, body)
	if err != nil {
		return err
	}
	e := li.enhanced
	switch {
	case a.Code == mqtt.ReAuthenticate && e.exchange == nil:
		// unexpected, because the method was supported at CONNECT
		e.exchange = li.beginExchange(e.method, li.principal, true)
		if e.exchange == nil {
			return &mqtt.Error{Code: mqtt.BadAuthMethod, Reason: "the authentication method is not supported"}
		}
	case a.Code == mqtt.ContinueAuthentication && e.exchange != nil:
	default:
		return errWrongStep()
	}
	answer, who, result := e.exchange.Step(a.Data)
	if result == auth.Continues {
		li.sendAuth(mqtt.ContinueAuthentication, answer)
		return nil
	}
	e.exchange = nil
	fault := li.loginFault(who, result, nil)
	if fault == nil && who.Principal != li.principal {
		fault = &mqtt.Error{Code: mqtt.NotAuthorized, Reason: "the client reauthenticated as a different user"}
	}
	if fault != nil {
		return li.countAuthResult(limit.Claim{User: li.principal}, fault)
	}
	li.sendAuth(mqtt.Success, answer)
	return nil
}

// authPacket decodes an AUTH packet and checks that it names the same method as CONNECT.
func (li *login) authPacket(h mqtt.Header, body []byte) (a mqtt.Auth, err error) {
	if err := a.Decode(li.version, h.Flags, body); err != nil {
		return a, err
	}
	switch {
	case li.enhanced == nil: // [MQTT-4.12.0-7]
		return a, &mqtt.Error{Code: mqtt.ProtocolError, Reason: "AUTH without an authentication method in CONNECT"}
	case string(a.Method) != li.enhanced.method: // [MQTT-4.12.0-5] [MQTT-4.12.1-1]
		return a, &mqtt.Error{Code: mqtt.BadAuthMethod, Reason: "AUTH names a different authentication method than CONNECT"}
	}
	return a, nil
}

func errWrongStep() *mqtt.Error {
	return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "AUTH has the wrong reason code for this step"}
}

func (li *login) sendAuth(code mqtt.ReasonCode, data []byte) {
	li.mu.Lock()
	defer li.mu.Unlock()
	if !li.hasEnded() {
		li.sendPacketLocked(&mqtt.Auth{Code: code, Method: []byte(li.enhanced.method), Data: data})
	}
}
