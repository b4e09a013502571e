package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func withPassword(user, password string) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(user), true, []byte(password)
	}
}

func startOperated(t *testing.T, settings ...string) *operatedNode {
	console := []string{"login=users", "consoleAddress=127.0.0.1", "consolePort=9100", consoleUsersSetting(t)}
	return &operatedNode{simulate(t, append(console, settings...)...), "127.0.0.1:9100"}
}

func (n *operatedNode) enroll(names ...string) {
	n.t.Helper()
	for _, name := range names {
		_, err := n.admin().SetUsers(n.t.Context(), []users.Change{{Name: name, Password: "right"}})
		testutil.Must(n.t, err)
	}
}

// keepTrying makes enough attempts to connect for refusals to be a problem.
func (n *operatedNode) keepTrying(user, password string, attempts int) {
	n.t.Helper()
	for range attempts {
		c := n.Dial(mqtt.V5)
		c.MustSend(mqtttest.Hello(user+"-id", withPassword(user, password)))
		c.Drop()
		time.Sleep(time.Second / 2)
	}
}

// The refusals that an operator has asked for stay in Activity, but neither are a problem nor hide
// one.
func TestIntendedRefusalsNeedNoAttention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startOperated(t)
		n.enroll("stolen", "retired", "meter")
		n.expectOutput("bans add user stolen --reason gone --yes", "^banned")
		n.expectOutput("users delete retired --yes", "^deleted")
		n.keepTrying("stolen", "right", 30)
		n.keepTrying("retired", "right", 30)

		n.expectOutput("status", "<nil>$")
		n.expectResponse("alice GET /", "is healthy", "!Refused or behind", "!stolen-id", "!retired-id")
		n.expectResponse("alice GET /activity", "stolen-id", "note: gone", "retired-id", "the user was deleted")
		n.expectResponse("alice GET /client?id=stolen-id", "with the note <q>gone</q>", "Lift the ban", "!button remedy")
		n.expectResponse("alice GET /bans/lift?kind=user&value=stolen", "with the note <q>gone</q>")
		n.expectResponse("alice GET /client?id=retired-id", "Add again", "Delete user", "!button remedy")
		n.expectResponse("alice GET /users/set?username=retired", "This user was deleted")

		n.keepTrying("meter", "wrong", 10)
		n.keepTrying("stolen", "right", 30)
		n.expectOutput("status", `10 connect attempts by client "meter-id"`, "!banned")
		n.expectResponse("alice GET /", `(?s)Connections are being refused.*Refused or behind.*meter-id.*Last hour`, "!stolen-id")
	})
}

// Nobody has decided on an automatic ban, so it needs attention. Its buttons are not highlighted,
// because a ban of a client ID also hits a second device that uses that ID.
func TestAutomaticBanNeedsAttention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startOperated(t, "flappingLimit=12")
		n.enroll("pump")
		n.keepTrying("pump", "right", 10)
		n.expectResponse("alice GET /", "cannot stay connected", ">Ban…<", "!button remedy")
		n.keepTrying("pump", "right", 20)
		n.expectResponse("alice GET /", "the client is banned", "Banned .* by the broker", "!button remedy")
	})
}

func TestDeviceHasTheActionsOnItInItsHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t, "login=users")
		a, b := c.nodes[0], c.nodes[1]
		var batch []users.Change
		for i := range 500 {
			batch = append(batch, users.Change{Name: fmt.Sprint("meter-", i)})
		}
		a.enroll("meter-499", "bystander")
		_, err := a.admin().AddUsers(t.Context(), slices.Clone(batch))
		testutil.Must(t, err)
		_, err = a.admin().SetUsers(t.Context(), batch)
		testutil.Must(t, err)
		_, err = a.admin().Ban(t.Context(), admin.NewBan{Kind: "client", Value: "meter-499-id", Duration: time.Second})
		testutil.Must(t, err)
		time.Sleep(3 * time.Second)
		c.nodes[2].keepTrying("meter-499", "right", 1)

		for _, page := range []string{"/client?id=meter-499-id", "/client?user=meter-499"} {
			b.expectResponse("bob GET "+page, ">meter-499</a> and <span[^>]*>499 other users", "Ban client", "!Add user")
		}
		b.expectResponse("bob GET /activity?user=meter-499", ">meter-499</a> and <span[^>]*>499 other users")
		b.expectResponse("bob GET /activity?user=bystander", "Set password", "!other users")

		// Only the third node knows this client.
		b.expectResponse("bob GET /search?search=meter-499-id", `/client\?id=meter-499-id`)
	})
}

func TestAddingUsersReportsWhatItChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startOperated(t)
		n.enroll("kept", "revoked")
		n.expectOutput("users delete revoked --yes", "^deleted")
		results, err := n.admin().AddUsers(t.Context(), []users.Change{{Name: "kept"}, {Name: "revoked", Password: "right"}})
		testutil.Must(t, err)

		if results[0].WasDeleted || !results[1].WasDeleted || results[1].Result != "created" {
			t.Errorf("the results are %+v", results)
		}
		if log := n.Log(); !strings.Contains(log, `action="add user" about=revoked `) ||
			!strings.Contains(log, "result=done unchanged=kept wasDeleted=revoked") {
			t.Errorf("the log is:\n%s", log)
		}
		n.expectOutput("events --what add", "revoked; done; unchanged=kept wasDeleted=revoked")
		n.expectResponse("bob GET /client?user=revoked", "Had been deleted: revoked")

		n.expectOutput("users delete revoked --yes", "^deleted")
		n.expectOutput("users add revoked", "warning: added again after a deletion: revoked")
		n.expectOutput("users add new", "!warning", "!only in memory")
		n.expectOutput("users add new", "1 already existed")
		n.expectOutput("events -n 1", " new; done; unchanged=new")
	})
}

func TestBrokerWithoutPersistenceSaysWhatItLoses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startOperated(t, "persistence=false")
		for command, what := range map[string]string{
			"bans add user stolen --yes": "bans", "bans list": "bans",
			"users add pump": "users", "users set pump": "users", "users list": "users",
		} {
			n.expectOutput(command, "keeps its "+what+" only in memory", "<nil>$")
		}
		n.expectResponse("bob GET /bans", "only in memory")
		n.expectResponse("bob GET /users", "only in memory")
	})
}
