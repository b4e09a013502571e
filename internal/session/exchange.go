package session

import (
	"bytes"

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
func (c *Client) admitMethod(p *mqtt.Connect) *mqtt.Error {
	if !p.HasAuthMethod {
		return nil
	}
	method := string(p.AuthMethod)
	e := c.beginExchange(method, string(p.Username), p.HasUsername)
	if e == nil {
		return &mqtt.Error{Code: mqtt.BadAuthMethod, Reason: "this authentication method is not offered", Facts: []any{"method", method, "hint", "users of passwordFile have " + auth.ScramSHA256}}
	}
	c.enhanced = &enhanced{method: method, exchange: e, data: make([]byte, roomForData)}
	return nil
}

// beginExchange returns nil when the method is not offered.
func (c *Client) beginExchange(method, user string, hasUser bool) auth.Exchange {
	x, ok := c.m.opts.Auth.(auth.Exchanger)
	if !ok {
		return nil
	}
	return x.Begin(method, c.authRequest(user, hasUser))
}

// challenge begins the login of a CONNECT that was admitted. It reports whether to read on.
func (c *Client) challenge(p *mqtt.Connect, flags byte, body []byte) bool {
	c.enhanced.connect, c.enhanced.flags = bytes.Clone(body), flags
	return c.stepLogin(p.AuthData)
}

// answerChallenge handles what comes before CONNACK.
func (c *Client) answerChallenge(h mqtt.Header, body []byte) bool {
	if h.Type == mqtt.DISCONNECT {
		return false
	}
	if h.Type != mqtt.AUTH {
		c.Bad(&mqtt.Error{Code: mqtt.ProtocolError, Reason: "a packet that is not AUTH before the login is over"}) // [MQTT-3.1.2-30]
		return false
	}
	a, err := c.authPacket(h, body)
	if err == nil && a.Code != mqtt.ContinueAuthentication {
		err = errWrongStep() // [MQTT-4.12.0-3]
	}
	if err != nil {
		c.Bad(err)
		return false
	}
	return c.stepLogin(a.Data)
}

// stepLogin hands the exchange what the client says, and answers. When it is over, so is CONNECT.
func (c *Client) stepLogin(data []byte) bool {
	e := c.enhanced
	answer, who, result := e.exchange.Step(data)
	if result == auth.Continues {
		c.sendAuth(mqtt.ContinueAuthentication, answer) // [MQTT-4.12.0-2]
		return true
	}
	var p mqtt.Connect
	err := p.Decode(0, e.flags, e.connect)
	e.exchange, e.connect, e.data = nil, nil, answer
	if err != nil { // it was decoded before
		c.Bad(err)
		return false
	}
	return c.welcome(&p, c.loggedIn(c.identified(who, result, &p)))
}

// auth handles AUTH of a connected client, which logs in again. Meanwhile everything goes on. When it fails, the connection ends [MQTT-4.12.1-2].
func (c *Client) auth(h mqtt.Header, body []byte) error {
	a, err := c.authPacket(h, body)
	if err != nil {
		return err
	}
	e := c.enhanced
	switch {
	case a.Code == mqtt.ReAuthenticate && e.exchange == nil:
		if e.exchange = c.beginExchange(e.method, c.principal, true); e.exchange == nil { // it was offered at CONNECT
			return &mqtt.Error{Code: mqtt.BadAuthMethod, Reason: "this authentication method is not offered"}
		}
	case a.Code == mqtt.ContinueAuthentication && e.exchange != nil:
	default:
		return errWrongStep()
	}
	answer, who, result := e.exchange.Step(a.Data)
	if result == auth.Continues {
		c.sendAuth(mqtt.ContinueAuthentication, answer)
		return nil
	}
	e.exchange = nil
	fault := c.loginFault(who, result, nil)
	if fault == nil && who.Principal != c.principal {
		fault = &mqtt.Error{Code: mqtt.NotAuthorized, Reason: "it logs in again as another user"}
	}
	if fault != nil {
		return c.loggedIn(fault)
	}
	c.sendAuth(mqtt.Success, answer)
	return nil
}

// authPacket reads an AUTH, which has the method of CONNECT.
func (c *Client) authPacket(h mqtt.Header, body []byte) (a mqtt.Auth, err error) {
	if err := a.Decode(c.version, h.Flags, body); err != nil {
		return a, err
	}
	switch {
	case c.enhanced == nil: // [MQTT-4.12.0-7]
		return a, &mqtt.Error{Code: mqtt.ProtocolError, Reason: "AUTH without an authentication method in CONNECT"}
	case string(a.Method) != c.enhanced.method: // [MQTT-4.12.0-5] [MQTT-4.12.1-1]
		return a, &mqtt.Error{Code: mqtt.BadAuthMethod, Reason: "AUTH with another method than CONNECT"}
	}
	return a, nil
}

func errWrongStep() *mqtt.Error {
	return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "AUTH has not the reason code of its step"}
}

func (c *Client) sendAuth(code mqtt.ReasonCode, data []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.ended {
		c.sendPacketLocked(&mqtt.Auth{Code: code, Method: []byte(c.enhanced.method), Data: data})
	}
}
