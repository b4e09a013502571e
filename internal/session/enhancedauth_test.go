package session

import (
	"testing"
	"testing/synctest"

	"github.com/xdg-go/scram"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// scramUsers configures users with the password s3cret. The user "old" has no SCRAM keys.
func scramUsers(t *testing.T) func(*broker) {
	t.Helper()
	file := []byte("old:$6$AAECAwQFBgcICQoL$9adGnvXbm0yY3NRbGOh93Sh6RlEQLWVTN8azzdKn9qLsAisk4YqJ5OyrOqbOkJxjY0YEq5DqRYWUQZgdzzbbpQ==\n")
	for _, name := range []string{"alice", "bob"} {
		hash, err := auth.HashScram("s3cret", 4096)
		if err != nil {
			t.Fatal(err)
		}
		file, _ = auth.SetPassword(file, name, hash)
	}
	p, err := auth.ParsePasswords(file)
	if err != nil {
		t.Fatal(err)
	}
	return func(b *broker) {
		b.auth = auth.NewChain(auth.Method{Name: auth.LoginFile, Authenticator: auth.NewPasswordFile(p)})
	}
}

// newConversation starts the client side of a SCRAM exchange.
func newConversation(t *testing.T, user, password string) *scram.ClientConversation {
	t.Helper()
	c, err := scram.SHA256.NewClient(user, password, "")
	if err != nil {
		t.Fatal(err)
	}
	return c.NewConversation()
}

func step(t *testing.T, talk *scram.ClientConversation, heard []byte) []byte {
	t.Helper()
	say, err := talk.Step(string(heard))
	if err != nil {
		t.Fatal(err)
	}
	return []byte(say)
}

// wantAuth expects an AUTH packet with the given reason code, and returns its data.
func (cl *client) wantAuth(code mqtt.ReasonCode) []byte {
	cl.t.Helper()
	var a mqtt.Auth
	cl.next(mqtt.AUTH, &a)
	if a.Code != code || string(a.Method) != auth.ScramSHA256 {
		cl.t.Fatalf("AUTH %v %s, want %v", a.Code, a.Method, code)
	}
	return a.Data
}

func (cl *client) sendAuthPacket(code mqtt.ReasonCode, data []byte) {
	cl.t.Helper()
	cl.packet(&mqtt.Auth{Code: code, Method: []byte(auth.ScramSHA256), Data: data})
}

// scramConnect connects with SCRAM authentication and returns the CONNACK.
func (b *broker) scramConnect(user, password string, change ...func(*mqtt.Connect)) (*client, *mqtt.Connack) {
	b.t.Helper()
	t := b.t.(*testing.T)
	cl, talk := b.dial(mqtt.V5), newConversation(t, user, password)
	p := &mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: []byte("c"), ReceiveMaximum: 9, RequestProblem: true}
	p.HasAuthMethod, p.AuthMethod, p.AuthData = true, []byte(auth.ScramSHA256), step(t, talk, nil)
	for _, f := range change {
		f(p)
	}
	cl.packet(p)
	cl.sendAuthPacket(mqtt.ContinueAuthentication, step(t, talk, cl.wantAuth(mqtt.ContinueAuthentication))) // [MQTT-4.12.0-2]
	ack := &mqtt.Connack{}
	cl.next(mqtt.CONNACK, ack)
	if ack.Code == mqtt.Success {
		step(t, talk, ack.AuthData)
		if string(ack.AuthMethod) != auth.ScramSHA256 || !talk.Valid() { // [MQTT-4.12.0-5]
			t.Errorf("CONNACK has method %q and data %q", ack.AuthMethod, ack.AuthData)
		}
	}
	return cl, ack
}

// A client can authenticate with SCRAM, and reauthenticate while connected. The will and session
// settings in its CONNECT take effect.
func TestScramLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta, scramUsers(t))
		watch, _ := b.scramConnect("bob", "s3cret", func(p *mqtt.Connect) { p.ClientID = []byte("watch") })
		watch.subscribe("w/#", 0)
		cl, ack := b.scramConnect("alice", "s3cret", keep,
			withWill(0, func(w *mqtt.Will) { w.Topic, w.Payload = []byte("w/me"), []byte("will") }))
		if ack.Code != mqtt.Success || cl.c.principal != "alice" || !cl.c.Connected() {
			t.Fatalf("CONNACK %v, user %q", ack.Code, cl.c.principal)
		}
		for range 2 {
			again := newConversation(t, "alice", "s3cret")
			cl.sendAuthPacket(mqtt.ReAuthenticate, step(t, again, nil))
			challenge := cl.wantAuth(mqtt.ContinueAuthentication)
			cl.bytes([]byte{0xC0, 0}) // other packets are handled during the exchange
			cl.next(mqtt.PINGRESP, &pingreq{})
			cl.sendAuthPacket(mqtt.ContinueAuthentication, step(t, again, challenge))
			step(t, again, cl.wantAuth(mqtt.Success))
			if !again.Valid() {
				t.Error("the server did not prove that it knows the password")
			}
		}
		cl.gone()
		watch.wantPublish("w/me", "will", 0)
		if _, ack := b.scramConnect("alice", "s3cret", keep); !ack.SessionPresent {
			t.Error("the session is gone")
		}
	})
}

// Every SCRAM failure closes the connection with the right reason code. Failed credentials are
// logged with a hint.
func TestScramRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &testutil.LogBuffer{}
		b := newBroker(t, scramUsers(t), logTo(log))
		for _, tt := range []struct{ user, password, says string }{
			{"alice", "S3cret", `reason="wrong user name or password" client=c`},
			{"nobody", "s3cret", "claims=nobody"},
			{"old", "s3cret", "create one with rocketmqtt passwd --scram FILE USER"},
		} {
			cl, ack := b.scramConnect(tt.user, tt.password)
			if ack.Code != mqtt.NotAuthorized || ack.Reason != auth.BadCredentials.Reason() { // [MQTT-4.12.0-4]
				t.Errorf("%s: CONNACK %v %s", tt.user, ack.Code, ack.Reason)
			}
			cl.wantClosed()
			wantLine(t, log, `msg="client refused"`, tt.says)
		}
		if _, ack := b.tryConnect(mqtt.V5, "c", func(p *mqtt.Connect) {
			p.HasAuthMethod, p.AuthMethod = true, []byte("SCRAM-SHA-1")
		}); ack.Code != mqtt.BadAuthMethod {
			t.Errorf("unsupported method: %v", ack.Code)
		}
		other := func(cl *client) { cl.packet(&mqtt.Auth{Code: mqtt.ContinueAuthentication, Method: []byte("X")}) }
		for name, tt := range map[string]struct {
			send func(*client)
			want mqtt.ReasonCode
		}{
			"wrong method":             {other, mqtt.BadAuthMethod},
			"wrong reason code":        {func(cl *client) { cl.sendAuthPacket(mqtt.ReAuthenticate, nil) }, mqtt.ProtocolError},
			"a packet other than AUTH": {func(cl *client) { cl.bytes([]byte{0xC0, 0}) }, mqtt.ProtocolError},
		} {
			cl := b.dial(mqtt.V5)
			cl.packet(&mqtt.Connect{
				Version: mqtt.V5, CleanStart: true, ClientID: []byte("c"), HasAuthMethod: true, AuthMethod: []byte(auth.ScramSHA256),
				AuthData: step(t, newConversation(t, "alice", "s3cret"), nil),
			})
			cl.wantAuth(mqtt.ContinueAuthentication)
			tt.send(cl)
			ack := &mqtt.Connack{}
			cl.next(mqtt.CONNACK, ack)
			if ack.Code != tt.want {
				t.Errorf("%s before CONNACK: %v, want %v", name, ack.Code, tt.want)
			}
			cl.wantClosed()
		}
		again := func(user, password string) func(*client) { // [MQTT-4.12.1-2]
			return func(cl *client) {
				talk := newConversation(t, user, password)
				cl.sendAuthPacket(mqtt.ReAuthenticate, step(t, talk, nil))
				cl.sendAuthPacket(mqtt.ContinueAuthentication, step(t, talk, cl.wantAuth(mqtt.ContinueAuthentication)))
			}
		}
		for name, tt := range map[string]struct {
			send func(*client)
			want mqtt.ReasonCode
		}{
			"wrong method":      {other, mqtt.BadAuthMethod},
			"wrong reason code": {func(cl *client) { cl.sendAuthPacket(mqtt.ContinueAuthentication, nil) }, mqtt.ProtocolError},
			"wrong password":    {again("alice", "x"), mqtt.NotAuthorized},
			"different user":    {again("bob", "s3cret"), mqtt.NotAuthorized},
		} {
			cl, _ := b.scramConnect("alice", "s3cret")
			tt.send(cl)
			t.Log(name)
			cl.wantDisconnect(tt.want)
		}
	})
}
