package migrate_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const mosquittoUsers = "testdata/users/mosquitto.txt"

// userNode is a node that accepts users.
type userNode struct {
	*broker.Broker
	t       *testing.T
	options broker.Options
	api     string
}

func newUserNode(t *testing.T, set ...string) *userNode {
	api := porttest.Addr(t)
	set = append([]string{"login=users", "bindAddress=127.0.0.1", broker.ConsoleAt(api)}, set...)
	return &userNode{t: t, api: api, options: standalone(t, set...)}
}

func (n *userNode) start() *userNode {
	n.Broker = broker.Start(n.t, n.options)
	return n
}

// expect runs a command, and checks its exit status and parts of its output.
func (n *userNode) expect(status int, args []string, parts ...string) string {
	n.t.Helper()
	cmd := command(n.t, n.options, args...)
	out, _ := cmd.CombinedOutput()
	for _, want := range append(parts, "") {
		if cmd.ProcessState.ExitCode() != status || !strings.Contains(string(out), want) {
			n.t.Fatalf("%v: want status %d and %q, got %v: %s", args, status, want, cmd.ProcessState, out)
		}
	}
	return string(out)
}

func (n *userNode) importUsers(file string, parts ...string) {
	n.t.Helper()
	n.expect(0, []string{"users", "import", file}, parts...)
}

func (n *userNode) revoke(name string) {
	broker.MustCall(n.t, n.api, http.MethodDelete, "/users?username="+name, "")
}

func (n *userNode) expectLogin(want bool, name, password string) {
	n.t.Helper()
	conn, _, err := mqtttest.Open(n.TCP, mqtttest.Hello("probe-"+name, asUser(name, password)))
	if err == nil {
		_ = conn.Close()
	}
	if want != (err == nil) {
		n.t.Errorf("%s with the password %q: %v", name, password, err)
	}
}

func TestImportedUsersKeepTheirPasswords(t *testing.T) {
	t.Parallel()
	n := newUserNode(t).start()
	sheet := writeFile(t, []byte("\ufeffSite;Password;Username\r\nx;\"a;\"\"b\";00:1A\r\n;;\r\n"))
	n.importUsers(mosquittoUsers, "importing 3 users", "3 created")
	n.importUsers("testdata/users/emqx.csv", "4 created", "(csv:prefix): is_superuser has no effect", "PBKDF2")
	n.importUsers("testdata/users/emqx.json", "4 created")
	n.importUsers(sheet, "1 created", "ignored columns: Site")
	n.Kill()
	n.Start()
	var clients []*mqtttest.Client
	for name, password := range map[string]string{
		"pump-1": "first", "pump 2": "sec:ond", "zähler": "drei€", "00:1A": `a;"b`,
		"csv:prefix": "one", "csv:suffix": "two", "csv:unsalted": "three", "csv:bcrypt": "four",
		"json:prefix": "one", "json:suffix": "two", "json:unsalted": "three", "json:bcrypt": "four",
	} {
		n.expectLogin(false, name, password+"x")
		clients = append(clients, connect(t, n.TCP, name, asUser(name, password)))
	}
	journal := filepath.Join(n.options.Dir, "users.tsv")
	before := string(readFile(t, journal))
	for _, file := range []string{mosquittoUsers, "testdata/users/emqx.csv", "testdata/users/emqx.json", sheet} {
		n.importUsers(file, "0 created, 0 replaced")
	}
	if string(readFile(t, journal)) != before {
		t.Error("a repeated import has changed the journal")
	}
	for _, c := range clients {
		c.Ping()
	}
	n.revoke("pump-1")
	n.importUsers(mosquittoUsers, "imported 2 users", "(pump-1): revoked earlier")
	n.expectLogin(false, "pump-1", "first")
}

func hashedUsers(n int) []byte {
	file := []byte("user_id,password_hash,salt\n")
	for i := range n {
		file = fmt.Appendf(file, "device-%d,%064x,%032x\n", i, i, i)
	}
	return file
}

func TestRefusedUsersImportChangesNothing(t *testing.T) {
	t.Parallel()
	n := newUserNode(t, "memoryLimit=64MB").start()
	status, answer := broker.Call(t, n.api, http.MethodPost, "/users/import", string(hashedUsers(5000))+"last,hunter2,s\n")
	if status != http.StatusBadRequest || !strings.Contains(answer, "line 5002") || strings.Contains(answer+n.Log(), "hunter2") {
		t.Errorf("%d %s", status, answer)
	}
	tooMany := []string{"users", "import", writeFile(t, hashedUsers(120_000))}
	n.expect(1, tooMany, "nothing was imported", "memoryLimit")
	if r := run(t, n.options, "export", filepath.Join(t.TempDir(), "export")); r.Users > 0 {
		t.Errorf("the node has %d users", r.Users)
	}
	newUserNode(t, "login=anonymous").start().expect(1, tooMany, "login=")
}

func TestUsersOfThePasswordFileAreShadowed(t *testing.T) {
	t.Parallel()
	file, err := filepath.Abs(mosquittoUsers)
	testutil.Must(t, err)
	n := newUserNode(t, "login=file,users", "passwordFile="+file).start()
	n.importUsers(file, "3 created", "3 users (pump-1, ", "shadowed by", file)
}

func TestUsersOfDynamicSecurity(t *testing.T) {
	t.Parallel()
	n, dir := newUserNode(t).start(), t.TempDir()
	n.expect(0, []string{
		"import", "../../internal/ops/transfer/dynsec/testdata/dynamic-security.json",
		"--password-file", dir + "/passwords", "--acl-file", dir + "/acl",
	})
	n.expect(1, []string{"import", dir + "/passwords"}, "rocketmqtt users import")
	n.importUsers(dir + "/passwords")
	n.expectLogin(true, "sensor", "secret")
	n.expectLogin(false, "bound", "secret") // it is tied to a client ID
	connect(t, n.TCP, "device-9", asUser("bound", "secret"))
}
