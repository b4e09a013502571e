//go:build rocketmq || long

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A userNode is a node that authenticates users, with the address of its API.
type userNode struct {
	*broker.Broker
	t       testing.TB
	console string
	api     *http.Client
}

type credential struct{ Username, Password string }

func (u credential) hello(id string) *mqtt.Connect {
	p := mqtttest.Hello(id)
	p.HasUsername, p.Username, p.HasPassword, p.Password = u.Username != "", []byte(u.Username), u.Password != "", []byte(u.Password)
	return p
}

func startUserNode(t testing.TB, o broker.Options) *userNode {
	t.Helper()
	console := porttest.Addr(t)
	o.Set = append([]string{"login=users", "maxFailedLogins=0", "consoleAddress=127.0.0.1", broker.ConsoleAt(console)}, o.Set...)
	return &userNode{broker.Start(t, o), t, console, &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}}
}

// writePasswordFile returns the setting for a password file with one user.
func writePasswordFile(t testing.TB, u credential, iterations int) string {
	t.Helper()
	hash, err := auth.HashPassword(u.Password, iterations)
	testutil.Must(t, err)
	path := filepath.Join(t.TempDir(), "passwords")
	testutil.Must(t, os.WriteFile(path, []byte(u.Username+":"+hash+"\n"), 0o600))
	return "passwordFile=" + path
}

// trySet gives users generated passwords in one request. It may be called from any goroutine.
func (n *userNode) trySet(names ...string) ([]credential, error) {
	body := `[{"username":"` + strings.Join(names, `"},{"username":"`) + `"}]`
	r, err := n.api.Post("http://"+n.console+"/api/v1/users", "application/json", strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	answer, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode >= http.StatusMultipleChoices {
		return nil, errors.Join(err, fmt.Errorf("%s: %s", r.Status, answer))
	}
	var result struct{ Users []credential }
	err = json.Unmarshal(answer, &result)
	return result.Users, err
}

func (n *userNode) set(name string) credential {
	n.t.Helper()
	created, err := n.trySet(name)
	testutil.Must(n.t, err)
	return created[0]
}

func (u credential) path() string { return "/users?username=" + url.QueryEscape(u.Username) }

func (n *userNode) revoke(u credential) {
	n.t.Helper()
	broker.MustCall(n.t, n.console, http.MethodDelete, u.path(), "")
}

// logIn returns the node's answer to a CONNECT.
func (n *userNode) logIn(u credential) mqtt.ReasonCode {
	n.t.Helper()
	conn, _, err := mqtttest.Open(n.TCP, u.hello(""))
	if refused, ok := errors.AsType[*mqtttest.RefusedError](err); ok {
		return refused.Code
	}
	if mqtttest.IsClosed(err) {
		return mqtttest.Closed
	}
	testutil.Must(n.t, err)
	_ = conn.Close()
	return mqtt.Success
}

// require checks the first answer for each user.
func (n *userNode) require(want mqtt.ReasonCode, all ...credential) {
	n.t.Helper()
	for _, u := range all {
		if got := n.logIn(u); got != want {
			n.t.Fatalf("%s got %v, want %v", u.Username, got, want)
		}
	}
}

func (n *userNode) await(want mqtt.ReasonCode, all ...credential) {
	n.t.Helper()
	for _, u := range all {
		testutil.Eventually(n.t, fmt.Sprint(u.Username, " gets ", want), func() bool { return n.logIn(u) == want })
	}
}

// connect waits until the node knows a user.
func (n *userNode) connect(u credential) *mqtttest.Client {
	n.t.Helper()
	n.await(mqtt.Success, u)
	return mqtttest.Connect(n.t, n.TCP, u.hello(""))
}

// hasProblem reports whether the name of a current problem has the prefix.
func (n *userNode) hasProblem(prefix string) bool {
	n.t.Helper()
	return strings.Contains(broker.MustCall(n.t, n.console, http.MethodGet, "/overview", ""), `"`+prefix)
}

func expectRevocation(t testing.TB, c *mqtttest.Client) {
	t.Helper()
	if d := mqtttest.Expect[mqtt.Disconnect](c); d.Code != mqtt.NotAuthorized {
		t.Errorf("a revoked user got %+v", d)
	}
}

// keepEnrolling adds 100 users per second through the nodes in turn, until stop returns them.
func keepEnrolling(t testing.TB, nodes []*userNode) (stop func() []credential) {
	const workers = 10
	ctx, cancel := context.WithCancel(t.Context())
	added := make([][]credential, workers)
	tick := time.Tick(10 * time.Millisecond)
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				<-tick
				created, err := nodes[(w+i)%len(nodes)].trySet(fmt.Sprint("other-", w, "-", i))
				if err != nil {
					t.Error(err)
					return
				}
				added[w] = append(added[w], created...)
			}
		})
	}
	t.Cleanup(wg.Wait)
	return func() []credential {
		cancel()
		wg.Wait()
		return slices.Concat(added...)
	}
}

// enrollAndRevoke returns the time from each response until the change applied on all nodes.
func enrollAndRevoke(via *userNode, nodes []*userNode, name string) (admitted, disconnected time.Duration) {
	via.t.Helper()
	u := via.set(name)
	began := time.Now()
	via.require(mqtt.Success, u)
	var clients []*mqtttest.Client
	for _, n := range nodes {
		clients = append(clients, n.connect(u))
	}
	admitted = time.Since(began)
	via.revoke(u)
	began = time.Now()
	via.require(mqtt.BadUserNameOrPassword, u)
	for i, n := range nodes {
		expectRevocation(via.t, clients[i])
		n.require(mqtt.BadUserNameOrPassword, u)
	}
	return admitted, time.Since(began)
}
