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
		{"", "4.12.1-1 4.12.1-2", scramAgainRefused},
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
		r.Errorf("CONNACK has the method %q and data %q", a.AuthMethod, a.AuthData)
	}
}

func authRefused(r *run) {
	for _, code := range []mqtt.ReasonCode{mqtt.ContinueAuthentication, mqtt.ReAuthenticate} {
		c := r.connect("")
		c.MustSend(&mqtt.Auth{Code: code, Method: []byte("X")})
		c.thrownOut(mqtt.ProtocolError)
	}
}

// scramTalk begins a login by SCRAM, and returns its first message.
func (r *run) scramTalk(password string) (talk *scram.ClientConversation, first []byte) {
	c, err := scram.SHA256.NewClient(scramUser, password, "")
	if err != nil {
		r.Fatal(err)
	}
	talk = c.NewConversation()
	return talk, r.scramStep(talk, nil)
}

func (r *run) scramStep(talk *scram.ClientConversation, heard []byte) []byte {
	r.Helper()
	say, err := talk.Step(string(heard))
	if err != nil {
		r.Fatal(err)
	}
	return []byte(say)
}

// prove answers the challenge that comes next.
func (c *client) prove(talk *scram.ClientConversation) {
	c.r.Helper()
	a, ok := c.Next().(*mqtt.Auth) // decoding it has checked that its code is one of AUTH's
	if !ok || a.Code != mqtt.ContinueAuthentication || string(a.Method) != auth.ScramSHA256 {
		c.r.Fatalf("read %+v, want AUTH 0x18", a)
	}
	c.MustSend(&mqtt.Auth{Code: mqtt.ContinueAuthentication, Method: a.Method, Data: c.r.scramStep(talk, a.Data)})
}

// scramConnect has a client log in by SCRAM up to CONNACK.
func (r *run) scramConnect(password string) (*client, *scram.ClientConversation) {
	r.Helper()
	c := r.dialTo(r.login)
	talk, first := r.scramTalk(password)
	c.MustSend(r.hello("scram", func(p *mqtt.Connect) {
		p.HasAuthMethod, p.AuthMethod, p.AuthData = true, []byte(auth.ScramSHA256), first
	}))
	c.prove(talk)
	return c, talk
}

func scramLogin(r *run) {
	c, talk := r.scramConnect(secretKey)
	a, ok := c.Next().(*mqtt.Connack)
	if !ok || a.Code != mqtt.Success || string(a.AuthMethod) != auth.ScramSHA256 {
		r.Fatalf("read %+v, want CONNACK with the method", a)
	}
	r.scramStep(talk, a.AuthData)
	talk, first := r.scramTalk(secretKey)
	c.MustSend(&mqtt.Auth{Code: mqtt.ReAuthenticate, Method: []byte(auth.ScramSHA256), Data: first})
	c.prove(talk)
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

func scramAgainRefused(r *run) {
	for method, want := range map[string]mqtt.ReasonCode{auth.ScramSHA256: mqtt.NotAuthorized, "X": mqtt.BadAuthMethod} {
		c, _ := r.scramConnect(secretKey)
		if a, ok := c.Next().(*mqtt.Connack); !ok || a.Code != mqtt.Success {
			r.Fatalf("read %+v", a)
		}
		talk, first := r.scramTalk("wrong")
		c.MustSend(&mqtt.Auth{Code: mqtt.ReAuthenticate, Method: []byte(method), Data: first})
		if method != "X" {
			c.prove(talk)
		}
		c.thrownOut(want)
	}
}
