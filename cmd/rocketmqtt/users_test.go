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
	// A connection that ends after the deletion would seem to have used another method.
	poll(t, "It disconnected", exitFailed, "explain", "--client", "asleep", "--data-dir", p.data)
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

func TestFinishRotation(t *testing.T) {
	p := startProvisioned(t, map[string]string{"login": "users"})
	first, idle := p.set("pump"), p.set("idle")
	early := p.connect("early", first)
	second := p.set("pump --keep-old 7d")
	p.set("idle --keep-old 7d")
	late, updated := p.connect("late", first), p.connect("updated", second)

	if out := p.expect("clients --old-password", 0, "early"); !strings.Contains(out, "late") || strings.Contains(out, "updated") {
		t.Errorf("the old password is used by:\n%s", out)
	}
	p.expect("clients show early", 0, "old; ")
	if _, out, _ := run(t, "users", "show", "pump", "--data-dir", p.data); !strings.Contains(out, "2 connected clients") {
		t.Errorf("the operator sees:\n%s", out)
	}
	if out := p.expect("users show pump", 0, "Old password until"); strings.Contains(out, "client") {
		t.Errorf("the provisioner sees:\n%s", out)
	}

	p.expect("users end-old -y pump typo", 1, "unknown or deleted: typo")
	early.ReadToEnd()
	late.ReadToEnd()
	updated.Ping()
	p.expectRefusal(mqtt.BadUserNameOrPassword, "late", first)
	p.expect("clients --old-password", 0, "Offline devices may")
	asleep := p.connect("asleep", idle)
	p.expect("users end-old -y --all", 0, "of 1 user")
	asleep.ReadToEnd()
}

// passwordFileWith returns a new file in which the users have the password "leaked".
func passwordFileWith(t *testing.T, names ...string) string {
	file := filepath.Join(t.TempDir(), "passwords")
	testutil.Must(t, os.WriteFile(file, nil, 0o600))
	for _, name := range names {
		run(t, "passwd", "-I", "101", "-b", file, name, "leaked")
	}
	return file
}

func TestStoredUsersComeFirst(t *testing.T) {
	file := passwordFileWith(t, "pump", "valve")
	p := startProvisioned(t, map[string]string{"passwordFile": file, "login": "users,file"})
	pump, valve := p.connect("pump", withPassword("pump", "leaked")), p.connect("valve", withPassword("valve", "leaked"))
	p.expect("users add valve", 0, "1 already existed")
	p.expect("users set valve --keep-old 1h", 1, "users import")
	valve.Ping()
	p.expect("users set valve", 0, "decides instead of the password file")
	valve.ReadToEnd()
	p.expectRefusal(mqtt.BadUserNameOrPassword, "valve", withPassword("valve", "leaked"))

	p.expect("users import "+file, 0, "the stored user now decides")
	if out := p.expect("users show pump", 0, "Overrides"); strings.Contains(out, "Shadowed") {
		t.Error(out)
	}
	p.set("pump --keep-old 1h")
	pump.Ping()
	p.expect("clients --old-password", 0, "pump")
	p.expect("users end-old -y pump", 0, "of 1 user")
	pump.ReadToEnd()
	p.expect("users delete -y pump", 1, "still admits pump")
}

func TestListenersDisagreeAboutTheOrder(t *testing.T) {
	file := passwordFileWith(t, "pump")
	p := startProvisioned(t, map[string]string{
		"passwordFile": file, "login": "users,file", "listener.legacy.port": porttest.Port(t),
		"listener.legacy.bindAddress": "127.0.0.1", "listener.legacy.login": "file",
	})
	p.expect("users set pump", 1, "passwd FILE USER")
	p.expect("users import "+file, 0, "shadowed by the password file "+file+" (on legacy)")
	p.expect("users set pump", 0, "(on legacy) decides about pump")
	p.expectRefusal(mqtt.BadUserNameOrPassword, "pump", withPassword("pump", "leaked"))
}

func TestPasswdNamesStoredUser(t *testing.T) {
	file := passwordFileWith(t, "pump")
	p := startProvisioned(t, map[string]string{"login": "users"})
	p.expect("users import "+file, 0, "1 created")
	for _, c := range [][3]string{
		{"users,file", "-b FILE pump new", `the stored user "pump" decides on the listeners tcp`},
		{"file,users", "-b FILE pump new", ""},
		{"", "-b FILE pump new", "decides if login lists users before file"},
		{"users,file", "-b FILE valve new", ""},
		{"users,file", "--delete FILE valve", ""},
		{"file,users", "--delete FILE pump", `"pump" can still log in`},
		{"file", "-b FILE pump new", ""},
		{"file", "--delete FILE pump", ""},
	} {
		conf, settings := t.TempDir(), ""
		if c[0] != "" {
			settings = "passwordFile=" + filepath.ToSlash(file) + "\nlogin=" + c[0] + "\n"
		}
		testutil.Must(t, os.WriteFile(filepath.Join(conf, "service.conf"), []byte(settings), 0o600))
		args := strings.Fields("passwd --conf " + conf + " --data-dir " + p.data + " " + strings.Replace(c[1], "FILE", file, 1))
		if code, _, stderr := run(t, args...); code != 0 || !strings.Contains(stderr, c[2]) || (stderr == "") != (c[2] == "") {
			t.Errorf("%q: exit status %d: %s", c, code, stderr)
		}
	}

	// It does not know the broker.
	if _, _, stderr := run(t, "passwd", "--delete", passwordFileWith(t, "pump"), "pump"); !strings.Contains(stderr, "users delete") {
		t.Errorf("the deletion has printed %q", stderr)
	}
}
