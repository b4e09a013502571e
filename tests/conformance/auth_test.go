package conformance

import (
	"github.com/xdg-go/scram"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

func authTests() []test {
	return []test{
		{"", "4.12.0-1", methodRefused},
		{"", "4.12.0-6", noMethod},
		{"", "4.12.0-7", authRefused},
		{"", "3.15.2-1 4.12.0-2 4.12.0-5", scramLogin},
		{"", "4.12.0-4", scramRefused},
		{"", "4.12.1-1 4.12.1-2", scramReauthRefused},
	}
}

func methodRefused(r *run) {
	for _, data := range [][]byte{nil, {}, []byte("data")} {
		c := r.dial()
		c.MustSend(r.hello("", func(p *mqtt.Connect) {
			p.HasAuthMethod, p.AuthMethod, p.AuthData = true, []byte("SCRAM-SHA-1"), data
		}))
		got := c.ReadToEnd()
		if len(got) != 1 || got[0].(*mqtt.Connack).Code != mqtt.BadAuthMethod {
			r.Errorf("read %+v, want CONNACK 0x8C", got)
		}
	}
}

func noMethod(r *run) {
	_, a := r.connack("")
	if a.AuthMethod != nil || a.AuthData != nil {
		r.Errorf("CONNACK has authentication method %q and data %q, want neither", a.AuthMethod, a.AuthData)
	}
}

func authRefused(r *run) {
	for _, code := range []mqtt.ReasonCode{mqtt.ContinueAuthentication, mqtt.ReAuthenticate} {
		c := r.connect("")
		c.MustSend(&mqtt.Auth{Code: code, Method: []byte("X")})
		c.expectDisconnect(mqtt.ProtocolError)
	}
}

// startScram starts a SCRAM conversation and returns it with the client's first message.
func (r *run) startScram(password string) (conversation *scram.ClientConversation, first []byte) {
	c, err := scram.SHA256.NewClient(scramUser, password, "")
	if err != nil {
		r.Fatal(err)
	}
	conversation = c.NewConversation()
	return conversation, r.scramStep(conversation, nil)
}

func (r *run) scramStep(conversation *scram.ClientConversation, challenge []byte) []byte {
	r.Helper()
	response, err := conversation.Step(string(challenge))
	if err != nil {
		r.Fatal(err)
	}
	return []byte(response)
}

// answerChallenge reads the server's challenge and replies with the client's proof.
func (c *client) answerChallenge(conversation *scram.ClientConversation) {
	c.r.Helper()
	a, ok := c.Next().(*mqtt.Auth) // the decoder has checked that the code is valid for AUTH
	if !ok || a.Code != mqtt.ContinueAuthentication || string(a.Method) != auth.ScramSHA256 {
		c.r.Fatalf("read %+v, want AUTH 0x18", a)
	}
	c.MustSend(&mqtt.Auth{Code: mqtt.ContinueAuthentication, Method: a.Method, Data: c.r.scramStep(conversation, a.Data)})
}

// scramConnect runs a SCRAM authentication up to, but not including, the CONNACK.
func (r *run) scramConnect(password string) (*client, *scram.ClientConversation) {
	r.Helper()
	c := r.dialTo(r.login)
	conversation, first := r.startScram(password)
	c.MustSend(r.hello("scram", func(p *mqtt.Connect) {
		p.HasAuthMethod, p.AuthMethod, p.AuthData = true, []byte(auth.ScramSHA256), first
	}))
	c.answerChallenge(conversation)
	return c, conversation
}

func scramLogin(r *run) {
	c, conversation := r.scramConnect(secretKey)
	a, ok := c.Next().(*mqtt.Connack)
	if !ok || a.Code != mqtt.Success || string(a.AuthMethod) != auth.ScramSHA256 {
		r.Fatalf("read %+v, want CONNACK with the method", a)
	}
	r.scramStep(conversation, a.AuthData)
	conversation, first := r.startScram(secretKey)
	c.MustSend(&mqtt.Auth{Code: mqtt.ReAuthenticate, Method: []byte(auth.ScramSHA256), Data: first})
	c.answerChallenge(conversation)
	if a, ok := c.Next().(*mqtt.Auth); !ok || a.Code != mqtt.Success || string(a.Method) != auth.ScramSHA256 {
		r.Fatalf("read %+v, want AUTH 0", a)
	}
	c.Ping()
}

func scramRefused(r *run) {
	c, _ := r.scramConnect("wrong")
	if got := c.ReadToEnd(); len(got) != 1 || got[0].(*mqtt.Connack).Code != mqtt.NotAuthorized {
		r.Errorf("read %+v, want CONNACK 0x87", got)
	}
}

func scramReauthRefused(r *run) {
	for method, want := range map[string]mqtt.ReasonCode{auth.ScramSHA256: mqtt.NotAuthorized, "X": mqtt.BadAuthMethod} {
		c, _ := r.scramConnect(secretKey)
		if a, ok := c.Next().(*mqtt.Connack); !ok || a.Code != mqtt.Success {
			r.Fatalf("read %+v, want a successful CONNACK", a)
		}
		conversation, first := r.startScram("wrong")
		c.MustSend(&mqtt.Auth{Code: mqtt.ReAuthenticate, Method: []byte(method), Data: first})
		if method != "X" {
			c.answerChallenge(conversation)
		}
		c.expectDisconnect(want)
	}
}
