package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const macAddress = "00:1a:2b:3c:4d:5e"

// provisioned is a broker whose users a remote provisioner manages.
type provisioned struct {
	t                   *testing.T
	data, mqtt, console string
}

func startProvisioned(t *testing.T, set map[string]string) *provisioned {
	t.Helper()
	port, accounts := porttest.Port(t), filepath.Join(t.TempDir(), "console-users")
	run(t, "passwd", "--role", "provisioner", "-I", "101", "-c", "-b", accounts, "factory", "pw")
	set["consoleAddress"], set["consolePort"], set["consoleUsers"] = "127.0.0.1", port, accounts
	p := &provisioned{t: t, data: t.TempDir(), console: "http://factory:pw@127.0.0.1:" + port}
	to := startBrokerIn(t, p.data, set)
	p.mqtt = net.JoinHostPort(to[1], to[3])
	return p
}

// expect runs a users command as the provisioner, and any other command as the broker's owner.
func (p *provisioned) expect(line string, code int, want string) (stdout string) {
	p.t.Helper()
	node := "--data-dir=" + p.data
	if strings.HasPrefix(line, "users") {
		node = "--console=" + p.console
	}
	got, stdout, stderr := run(p.t, append(strings.Fields(line), node)...)
	if got != code || !strings.Contains(stdout+stderr, want) {
		p.t.Fatalf("%s: exit status %d, want %d and %q:\n%s%s", line, got, code, want, stdout, stderr)
	}
	return stdout
}

// set returns the credentials that users set prints.
func (p *provisioned) set(args string) mqtttest.Option {
	p.t.Helper()
	fields := strings.Fields(p.expect("users set "+args, 0, "\t"))
	return withPassword(fields[0], fields[1])
}

func withPassword(user, password string) mqtttest.Option {
	return func(c *mqtt.Connect) {
		c.HasUsername, c.Username, c.HasPassword, c.Password = true, []byte(user), true, []byte(password)
	}
}

func (p *provisioned) connect(id string, options ...mqtttest.Option) *mqtttest.Client {
	p.t.Helper()
	return mqtttest.Connect(p.t, p.mqtt, mqtttest.Hello(id, options...))
}

func (p *provisioned) expectRefusal(code mqtt.ReasonCode, id string, options ...mqtttest.Option) {
	p.t.Helper()
	if _, _, err := mqtttest.Open(p.mqtt, mqtttest.Hello(id, options...)); !mqtttest.IsRefused(err, code) {
		p.t.Errorf("%s: got %v, want %v", id, err, code)
	}
}

func TestRotateBanAndRevoke(t *testing.T) {
	p := startProvisioned(t, map[string]string{"login": "users"})
	p.expectRefusal(mqtt.BadUserNameOrPassword, "anonymous")
	first := p.set(macAddress)
	old := p.connect("old", first)
	second := p.set(macAddress + " --keep-old 1h")
	p.expect("users show "+macAddress, 0, "Old password until")
	old.Ping()
	clients := []*mqtttest.Client{old, p.connect("a", first, mqtttest.V311), p.connect("b", second)}
	third := p.set(macAddress)
	for _, c := range clients {
		c.ReadToEnd()
	}
	p.expectRefusal(mqtt.BadUserNameOrPassword, "a", first)
	p.expectRefusal(mqtt.BadUserNameOrPassword, "b", second)

	c := p.connect("c", third)
	p.expect("bans add -y user "+macAddress, 0, "banned")
	c.ReadToEnd()
	fourth := p.set(macAddress) // a provisioner cannot undo a ban
	p.expectRefusal(mqtt.Banned, "c", fourth)
	p.expect("bans delete -y user "+macAddress, 0, "lifted")

	p.connect("asleep", fourth, mqtttest.Persistent).Disconnect()
	c = p.connect("awake", fourth)
	p.expect("users delete -y "+macAddress, 0, "deleted")
	if end := mqtttest.Await[mqtt.Disconnect](c); end.Code != mqtt.NotAuthorized {
		t.Errorf("disconnected with %v", end.Code)
	}
	c.Drop()
	p.expectRefusal(mqtt.BadUserNameOrPassword, "refused", fourth)
	for _, id := range []string{"asleep", "awake", "refused"} {
		var out string
		testutil.Eventually(t, "explain names the deleted user of "+id, func() bool {
			_, out, _ = run(t, "explain", "--client", id, "--data-dir", p.data)
			return strings.Contains(out, `the client's user "`+macAddress+`" was deleted`)
		}, func() string { return out })
	}
	p.connect("awake", p.set(macAddress))
	p.expect("explain --client awake", 0, "online")
	p.expectRefusal(mqtt.BadUserNameOrPassword, "refused", fourth)
}

func TestStoredUsersKeepToTheirTopics(t *testing.T) {
	acl := filepath.Join(t.TempDir(), "acl")
	testutil.Must(t, os.WriteFile(acl, []byte("pattern readwrite fleet/%u/#\n"), 0o600))
	p := startProvisioned(t, map[string]string{"login": "users", "aclFile": acl})
	const topic = "fleet/" + macAddress + "/valve/set"
	owner := p.connect("owner", p.set(macAddress))
	owner.Subscribe(topic, 1)
	for _, name := range []string{"00:1a", "+", "#", macAddress + "/valve"} {
		c := p.connect("other"+name, p.set(name))
		c.MustSend(c.Message(topic, "forged", 1))
		c.ExpectCode(mqtt.PUBACK, mqtt.NotAuthorized)
	}
	owner.MustSend(owner.Message(topic, "open", 0))
	owner.ExpectMessage(topic, "open", 0)
}

// Each client ID has one owner, even if one user's name begins with another's.
func TestClientIDsOfNamesWithColons(t *testing.T) {
	const short, long = "00:1a:2b:3c:4d", macAddress + ":ota"
	for binding, owners := range map[string]map[string]string{
		"equal":  {short: short, macAddress: macAddress, long: long},
		"prefix": {macAddress: short, macAddress + ":": macAddress, long: macAddress, long + ":1": long},
	} {
		p := startProvisioned(t, map[string]string{"login": "users", "bindClientId": binding})
		for _, user := range []string{short, macAddress, long} {
			credentials := p.set(user)
			for id, owner := range owners {
				if owner == user {
					p.connect(id, credentials).Disconnect()
				} else {
					p.expectRefusal(mqtt.ClientIDNotValid, id, credentials)
				}
			}
		}
	}
}

func TestPasswordFileHasTheSameName(t *testing.T) {
	file := filepath.Join(t.TempDir(), "passwords")
	run(t, "passwd", "-I", "101", "-c", "-b", file, "alice", "pw")
	p := startProvisioned(t, map[string]string{"passwordFile": file})
	p.expect("users set alice", 1, `"alice" is defined by the password file`)
	p.expect("users", 0, "No users")
	stored := p.set("pump")
	p.connect("a", stored)

	run(t, "passwd", "-I", "101", "-b", file, "pump", "pw")
	testutil.Eventually(t, "the list names the file", func() bool { return strings.Contains(p.expect("users", 0, ""), file) })
	p.expectRefusal(mqtt.BadUserNameOrPassword, "b", stored)
	c := p.connect("c", withPassword("pump", "pw"))
	p.expect("users delete -y pump", 1, "still admits pump")
	p.expect("users", 0, "No users")
	c.Ping()
}

func TestUsersNeedAListener(t *testing.T) {
	p := startProvisioned(t, map[string]string{})
	p.expect("users set pump", 1, "login=users")
	p.expect("users", 0, "login=users")
}
