package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// enhanced is the authentication of a client that named a method in CONNECT [MQTT 5.0, 4.12]; the reading goroutine's.
type enhanced struct {
	method   string
	exchange auth.Exchange // nil: none is under way
	data     []byte        // for CONNACK

	// The CONNECT that the exchange answers.
	connect []byte
	flags   byte
}

// roomForData is what CONNACK's Authentication Data may have, in bytes: that of SCRAM-SHA-256 has 46.
const roomForData = 64

// admitMethod checks the method of a CONNECT, if it has one. Not nil: it is refused [MQTT-4.12.0-1].
func (li *login) admitMethod(p *mqtt.Connect) *mqtt.Error {
	if !p.HasAuthMethod {
		return nil
	}
	method := string(p.AuthMethod)
	e := li.beginExchange(method, string(p.Username), p.HasUsername)
	if e == nil {
		return &mqtt.Error{Code: mqtt.BadAuthMethod, Reason: "this authentication method is not offered", Facts: []any{"method", method, "hint", "users of passwordFile have " + auth.ScramSHA256}}
	}
	li.enhanced = &enhanced{method: method, exchange: e, data: make([]byte, roomForData)}
	return nil
}

// beginExchange returns nil when the method is not offered.
func (li *login) beginExchange(method, user string, hasUser bool) auth.Exchange {
	x, ok := li.env.opts.Auth.(auth.Exchanger)
	if !ok {
		return nil
	}
	return x.Begin(method, li.authRequest(user, hasUser))
}

// auth handles AUTH of a connected client, which logs in again. Meanwhile everything goes on. When it fails, the connection ends [MQTT-4.12.1-2].
func (li *login) auth(h mqtt.Header, body []byte) error {
	a, err := li.authPacket(h, body)
	if err != nil {
		return err
	}
	e := li.enhanced
	switch {
	case a.Code == mqtt.ReAuthenticate && e.exchange == nil:
		if e.exchange = li.beginExchange(e.method, li.principal, true); e.exchange == nil { // it was offered at CONNECT
			return &mqtt.Error{Code: mqtt.BadAuthMethod, Reason: "this authentication method is not offered"}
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
		fault = &mqtt.Error{Code: mqtt.NotAuthorized, Reason: "it logs in again as another user"}
	}
	if fault != nil {
		return li.loggedIn(fault)
	}
	li.sendAuth(mqtt.Success, answer)
	return nil
}

// authPacket reads an AUTH, which has the method of CONNECT.
func (li *login) authPacket(h mqtt.Header, body []byte) (a mqtt.Auth, err error) {
	if err := a.Decode(li.version, h.Flags, body); err != nil {
		return a, err
	}
	switch {
	case li.enhanced == nil: // [MQTT-4.12.0-7]
		return a, &mqtt.Error{Code: mqtt.ProtocolError, Reason: "AUTH without an authentication method in CONNECT"}
	case string(a.Method) != li.enhanced.method: // [MQTT-4.12.0-5] [MQTT-4.12.1-1]
		return a, &mqtt.Error{Code: mqtt.BadAuthMethod, Reason: "AUTH with another method than CONNECT"}
	}
	return a, nil
}

func errWrongStep() *mqtt.Error {
	return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "AUTH has not the reason code of its step"}
}

func (li *login) sendAuth(code mqtt.ReasonCode, data []byte) {
	li.mu.Lock()
	defer li.mu.Unlock()
	if !li.hasEnded() {
		li.sendPacketLocked(&mqtt.Auth{Code: code, Method: []byte(li.enhanced.method), Data: data})
	}
}
