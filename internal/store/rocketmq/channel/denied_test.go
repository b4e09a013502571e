package channel_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/channel"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	remedy = "-t " + topic + " -r 1 -w 1"
	// The remarks with which ACL 2.0 and ACL 1.0 deny a request.
	denied      = "User:u has no permission to access Topic:" + topic + " from 127.0.0.1, no matched policies."
	deniedPlain = "org.apache.rocketmq.acl.common.AclException: "
)

func TestMissingRightAffectsOnlyTheChannel(t *testing.T) {
	const codeMaxOffset = 30
	for right, test := range map[string]struct {
		request, code int32
		remark        string
	}{
		"Create": {testkit.CodeCreateTopic, remoting.CodeNoPermission, denied},
		"Get":    {codeMaxOffset, remoting.CodeNoPermission, denied},
		"Sub":    {testkit.CodePull, remoting.CodeNoPermission, denied},
		"Pub":    {testkit.CodeSend, remoting.CodeNoPermission, denied},
		"admin":  {testkit.CodeCreateTopic, remoting.CodeSystemError, deniedPlain + "Need admin permission for request code=17"},
		"SUB":    {testkit.CodePull, remoting.CodeSystemError, deniedPlain + "No default permission for topic:" + topic},
	} {
		testutil.Simulate(t, right, func(t *testing.T) {
			w := newWorld(t)
			refusals := w.intercept(func(_ string, r *remotingtest.Request) bool {
				if r.Code == test.request {
					r.Reply(test.code, test.remark, nil, nil)
				}
				return r.Code == test.request
			})
			n := w.start()
			n.requireQuietFailure("lacks the " + right + " permission")
			if got := refusals.Load(); got > 20 {
				t.Errorf("two brokers refused %d requests in a minute", got)
			}
			n.requireFinding(right != "Pub")

			w.On(nil)
			n.requireRecovery()
		})
	}
}

func TestTopicBehindProxy(t *testing.T) {
	for cause, refuse := range map[string]func(*remotingtest.Request){
		"proxy cannot create topics": func(r *remotingtest.Request) { r.Reply(remoting.CodeTopicNotExist, "no route", nil, nil) },
		"lacks the Get permission":   func(r *remotingtest.Request) { r.Reply(remoting.CodeSystemError, denied, nil, nil) },
	} {
		testutil.Simulate(t, cause, func(t *testing.T) {
			proxy := testkit.StartFakeCluster(t, 2).StartProxy(t)
			hook := func(r *remotingtest.Request) bool {
				if isAboutTopic(r) {
					refuse(r)
				}
				return isAboutTopic(r)
			}
			proxy.On(hook)
			n := startNode(t, testkit.ClientOptions(t, proxy.Addr()))
			n.requireQuietFailure(cause)
			n.requireFinding(true)
			proxy.On(nil)
			n.requireRecovery()

			proxy.On(hook) // The topic is deleted, or the right is revoked.
			n.requireQuietFailure("message.type=NORMAL")
			proxy.On(nil)
			n.requireRecovery()
		})
	}
}

// requireQuietFailure sends for a minute, and checks that only the channel reports the failures.
func (n *node) requireQuietFailure(cause string) {
	n.t.Helper()
	for range 60 {
		if n.trySend("lost") == nil {
			n.t.Fatal("a frame was sent")
		}
		testutil.Must(n.t, n.store.Accepting())
		pass(time.Second)
	}

	if text := fmt.Sprint(n.Err()); !strings.Contains(text, cause) || !strings.Contains(text, remedy) {
		n.t.Errorf("the error lacks %q or the remedy: %s", cause, text)
	}
	if warnings := n.warnings.take(); len(warnings) != 1 || !strings.Contains(warnings[0], remedy) {
		n.t.Errorf("want one warning with the remedy, got %q", warnings)
	}
	if problems, failed := n.problems.List(health.RocketMQ), n.store.Stats().RouteErrors.Load(); len(problems) > 0 || failed > 0 {
		n.t.Errorf("%d route errors, and the problems %v", failed, problems)
	}
}

func (n *node) requireRecovery() {
	n.t.Helper()
	pass(40 * time.Second)
	n.send("back")
	n.expect("back")
	testutil.Must(n.t, n.Err())
	n.requireFinding(false)
}

func (n *node) requireFinding(want bool) {
	n.t.Helper()
	o := rocketmq.Options{Prefix: registry.DefaultPrefix}
	found := channel.Examine(n.t.Context(), n.client, o.Resources())
	if (len(found) > 0) != want || (want && (found[0].Level != cluster.LevelWarning || !strings.Contains(found[0].Hint, remedy))) {
		n.t.Errorf("the findings are %v; want a warning: %v", found, want)
	}
}

func TestHangingTopicDoesNotDelayStartup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.intercept(func(broker string, _ *remotingtest.Request) bool { return broker == "b" })
		began := time.Now()
		n := w.start()
		n.send("1 2")
		n.expect("1 2")
		if took := time.Since(began); took > time.Second {
			t.Errorf("the first frames arrived after %v", took)
		}
	})
}
