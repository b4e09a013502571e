package console_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// wrongPassword is the only password that refuseOnePassword does not accept.
const wrongPassword = "wrong"

type refuseOnePassword struct{}

func (refuseOnePassword) Authenticate(r *auth.Request) (auth.Identity, auth.Result) {
	if string(r.Password) == wrongPassword {
		return auth.Identity{}, auth.WrongPassword
	}
	return auth.Identity{Principal: r.Username}, auth.Allowed
}

// openSecured starts a console on a node with passwords and an ACL file.
func openSecured(t *testing.T, login bool) *browser {
	t.Helper()
	rules, err := acl.Parse("acl",
		[]byte("pattern readwrite devices/%u/#\nuser pump\ntopic read meters/+\ntopic deny devices/pump/debug\n"))
	testutil.Must(t, err)
	return openNode(t, login, admintest.Options{Session: func(o *session.Options) {
		o.Auth, o.Rules, o.Chains = refuseOnePassword{}, rules, map[string]*auth.Chain{"tcp": auth.NewChain()}
	}})
}

func asUser(name string) func(*mqtt.Connect) {
	return func(p *mqtt.Connect) { p.HasUsername, p.Username = true, []byte(name) }
}

func (b *browser) addUser(names ...string) {
	b.t.Helper()
	for _, name := range names {
		_, err := b.node.Admin().SetUsers(b.t.Context(), []users.Change{{Name: name}})
		testutil.Must(b.t, err)
	}
}

// refuse makes an attempt to connect, which has to fail.
func (b *browser) refuse(id, user, password string) {
	b.t.Helper()
	time.Sleep(time.Second)
	c := b.node.Dial()
	c.MustSend(mqtttest.Hello(id, asUser(user), func(p *mqtt.Connect) { p.HasPassword, p.Password = true, []byte(password) }))
	if ack := mqtttest.Await[mqtt.Connack](c); ack.Code == mqtt.Success {
		b.t.Fatalf("%s was accepted", id)
	}
	testutil.Must(b.t, c.Close())
}

func (b *browser) ban(kind, value string) {
	b.t.Helper()
	_, err := b.node.Admin().Ban(b.t.Context(), admin.NewBan{Kind: kind, Value: value, Reason: "stolen"})
	testutil.Must(b.t, err)
}

func (b *browser) leave(c *mqtttest.Client, id string) {
	b.t.Helper()
	c.Disconnect()
	b.node.AwaitEnd(id)
}

func TestDevicePage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openSecured(t, false)
		b.addUser("pump")
		const rules = "devices/pump/debug denied acl:4 meters/+ subscribe acl:3 " +
			"devices/pump/# publish and subscribe acl:1 Any other topic denied"
		b.expectWords("/client?user=pump", "pump not seen recently", "Password set", "at its next connection", rules)

		first := b.node.Connect("random-1", asUser("pump"))
		first.Subscribe("devices/pump/set", 1)
		for _, path := range []string{"/client?id=random-1", "/client?user=pump", "/search?search=pump"} {
			b.expectWords(path, " online ", "Name pump Password set", "devices/pump/set 1", rules, "!next connection", "!of this user")
		}

		time.Sleep(time.Second)
		second := b.node.Connect("random-2", asUser("pump"))
		b.expectWords("/client?user=pump", "Client ID random-2", "2 connections of this user")
		b.expectWords("/client?id=random-1", "2 connections of this user")

		second.Publish("devices/pump/set", "open", 1)
		b.leave(second, "random-2")
		time.Sleep(time.Second)
		b.leave(first, "random-1")
		b.expectWords("/client?user=pump", "pump offline", "Client ID random-1", "1 message pending", "Set password by an operator pump")

		// A failed login can claim any client ID, and must not make another device look like the
		// user's.
		b.addUser("guest")
		b.refuse("random-1", "guest", wrongPassword)
		b.expectWords("/client?user=guest", "guest refused", "!message pending", "!devices/pump")
	})
}

func TestUsersShowTheirState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openSecured(t, true)
		b.addUser("a-online", "b-refused", "c-banned", "d-banned-id", "e-offline", "f-never", "g-shared", "h-recovered")
		b.node.Connect("phone-1", asUser("a-online"))
		b.node.Connect("not-stored", asUser("not-stored"))
		b.refuse("phone-2", "b-refused", wrongPassword)
		b.ban("user", "c-banned")
		camera := b.node.Connect("camera", asUser("d-banned-id"))
		b.ban("client", "camera")
		b.node.Sessions().DisconnectBanned()
		camera.ReadToEnd()
		b.refuse("camera", "f-never", "right")
		b.leave(b.node.Connect("phone-3", asUser("e-offline")), "phone-3")
		b.node.Connect("phone-4", asUser("g-shared"))
		b.refuse("phone-5", "g-shared", wrongPassword)
		b.refuse("phone-6", "h-recovered", wrongPassword)
		time.Sleep(time.Second)
		b.node.Connect("phone-6", asUser("h-recovered"))

		b.post("/login", url.Values{"name": {"bob"}, "password": {"bob"}})
		b.expectWords("/users", "a-online online for", "b-refused refused", "wrong user name or password", "c-banned banned stolen",
			"d-banned-id banned stolen", "e-offline offline for", "f-never not seen recently", "but refused 2 s ago",
			"h-recovered online for 0 s 5 s ago")
		b.expectWords("/users?state=online", "a-online", "g-shared", "h-recovered", "!b-refused", "!not-stored", "!e-offline")
		b.expectWords("/users?state=refused", "b-refused", "g-shared", "!a-online", "!h-recovered")
		b.expectWords("/users?state=banned", "c-banned", "d-banned-id", "!b-refused", "!camera")
		b.expectWords("/users?state=online&search=g-", "g-shared", "!a-online")
		if status, _, _ := b.get("/users?state=asleep"); status != http.StatusBadRequest {
			t.Errorf("an unknown state: status %d", status)
		}

		testutil.Must(t, b.node.Admin().LiftBan(t.Context(), "client", "camera"))
		b.expectWords("/users?state=banned", "c-banned", "!d-banned-id")

		// A provisioner may not see clients.
		b.post("/login", url.Values{"name": {"factory"}, "password": {"factory"}})
		b.expectWords("/users?state=refused", "a-online", "! online ", "! refused ", "!stolen")
	})
}

func TestPagesOfUsersInAState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, false)
		for i := range 110 {
			name := fmt.Sprintf("u%03d", i)
			b.addUser(name)
			if i%2 == 0 {
				b.node.Connect(name, asUser(name))
			}
		}

		first := b.expect("/users?state=online")
		second := b.expect(b.linkTo(first, "Next page"), ">u100<", ">u108<")
		if n, m := strings.Count(first, "state online"), strings.Count(second, "state online"); n != 50 || m != 5 {
			t.Errorf("the pages have %d and %d users, want 50 and 5", n, m)
		}
	})
}

// A problem links to its device, and offers the action that fits to those who may take it.
func TestProblemsOfferTheirRemedy(t *testing.T) {
	for _, c := range []struct{ name, password, remedy, path string }{
		{"stored", wrongPassword, "Set a new password…", "/users/set?username=stored&keep=604800"},
		{"unknown", wrongPassword, "Add this user…", "/users/set?username=unknown"},
	} {
		testutil.Simulate(t, c.name, func(t *testing.T) {
			const id = `"<b>meter&`
			b := openSecured(t, true)
			b.addUser("stored")
			for range 10 {
				b.refuse(id, c.name, c.password)
			}

			b.post("/login", url.Values{"name": {"alice"}, "password": {"alice"}})
			b.expectWords("/", "10 connect attempts by client "+id+" with the user name", "Refused or behind", "!USER", "!(rocketmqtt")
			overview := b.expect("/")
			device := b.linkTo(overview, "&#34;&lt;b&gt;meter&amp;")
			for _, page := range []string{overview, b.expect(device)} {
				if path := b.linkTo(page, c.remedy); path != c.path {
					t.Errorf("the remedy leads to %s, want %s", path, c.path)
				}
			}
			b.expect("/users/set?username=stored&keep=604800", `<option value="604800" selected>`)

			b.post("/login", url.Values{"name": {"bob"}, "password": {"bob"}})
			for _, path := range []string{"/", device} {
				b.expectWords(path, id, "!…")
			}
		})
	}
}

func TestDeviceLinksToItsTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for b, want := range map[*browser]string{
			openSecured(t, false): "/topics?filter=devices%2Fpump%2F%23", open(t, false): "/topics?search=pump-7",
		} {
			b.node.Connect("pump-7", asUser("pump"))
			_, actions, _ := strings.Cut(b.expect("/client?id=pump-7"), `class="head device"`)
			if got := b.linkTo(actions, "Topics"); got != want {
				t.Errorf("the link leads to %s, want %s", got, want)
			}
		}
	})
}

func TestActivityHasNoInternalWords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openSecured(t, false)
		b.node.Connect("pump", asUser("pump")).TrySubscribe(1, "secret/#")
		b.post("/follow", url.Values{"filter": {"a"}})
		b.post("/follow/end", url.Values{"filter": {"a"}})
		b.post("/client/disconnect", url.Values{"id": {"nobody"}})
		var changes []users.Change
		for i := range 200 {
			changes = append(changes, users.Change{Name: fmt.Sprint("meter-", i)})
		}
		_, err := b.node.Admin().AddUsers(t.Context(), changes)
		testutil.Must(t, err)

		b.expectWords("/activity", "Start trace", "Stop trace", "Failed: client not found", "filter: secret/# · rule: ",
			"meter-0 and 199 other users", "!follow", "!done", "!=")
	})
}
