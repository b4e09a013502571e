//go:build slow || long || race

package node_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// comparingCluster starts nodes that each have their own settings.
type comparingCluster struct {
	t *testing.T
	*testkit.FakeCluster
}

func startComparingCluster(t *testing.T) comparingCluster {
	t.Cleanup(func() { time.Sleep(time.Minute) })
	c := comparingCluster{t, testkit.StartFakeCluster(t, 1)}
	c.Topics = map[string]int{"MQTT_DEFAULT": 1, retainedLog: 1, "MQTT_SYS_TOPIC": 1, "MQTT_SYS_USERS": 1, "MQTT_SYS_NODES": 1}
	return c
}

func (c comparingCluster) settings(own ...string) []string {
	return append([]string{"NAMESRV_ADDR=" + c.NameServer.Addr(), "allowAnonymous=true"}, own...)
}

func (c comparingCluster) start(name string, settings ...string) *simulated {
	s := simulate(c.t, c.settings(append(settings, "localAddress="+name)...)...)
	time.Sleep(2 * time.Second)
	return s
}

// reload waits for much less than the interval of the regular announcements.
func (c comparingCluster) reload(s *simulated, settings ...string) {
	time.Sleep(10 * time.Second)
	s.Reload(nodetest.Config(c.t, "", c.settings(settings...)...))
	time.Sleep(time.Second / 2)
}

func (c comparingCluster) writeRules(text string) (path string) {
	path = filepath.Join(c.t.TempDir(), "acl")
	testutil.Must(c.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// expect checks the differing keys, each followed by ! if it is a problem.
func (c comparingCluster) expect(want string, nodes ...*simulated) {
	c.t.Helper()
	for i, s := range nodes {
		problems := map[string]string{}
		for _, p := range s.expectExportedProblems() {
			if p.Is(health.SettingsDiffer) && !p.Critical {
				problems[strings.Fields(p.Text)[0]] = "!"
			}
		}

		var keys []string
		comparison := s.admin().Cluster().Comparison()
		for _, d := range comparison.Differences {
			keys = append(keys, d.Key+problems[d.Key])
		}
		if got := strings.Join(keys, " "); got != want || len(problems) != strings.Count(want, "!") || !comparison.Coverage.Complete {
			c.t.Fatalf("node %d reports %q with %d problems, want %q. %s", i, got, len(problems), want, comparison.Coverage.Note)
		}
	}
}

func (c comparingCluster) expectLogged(s *simulated, want int, pattern string) {
	c.t.Helper()
	if got := len(regexp.MustCompile(pattern).FindAllString(s.Log(), -1)); got != want {
		c.t.Errorf("%d log lines match %q, want %d", got, pattern, want)
	}
}

func TestDifferenceIsReportedUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startComparingCluster(t)
		lax := c.writeRules("topic #")
		a := c.start("a", "aclFile="+c.writeRules("topic read #"), "maxConn=5", "queueFailover=10000ms")
		b := c.start("b", "aclFile="+lax, "nodeTimeout=20s")
		c.expect("aclFile nodeTimeout", a, b)

		time.Sleep(290 * time.Second)
		c.expect("aclFile nodeTimeout", a, b)
		time.Sleep(20 * time.Second)
		c.expect("aclFile! nodeTimeout!", a, b)

		testutil.Must(t, os.WriteFile(lax, []byte("# corrected\ntopic  read #\n"), 0o600))
		time.Sleep(10 * time.Second)
		c.expect("nodeTimeout!", a, b)
		b.Stop()
		time.Sleep(10 * time.Second)
		c.expect("", a)

		c.expectLogged(a, 2, "WARN.*a setting differs")
		c.expectLogged(a, 1, `key=nodeTimeout values="20s on b \(\w+\); 6s on a \(\w+\)"`)
		c.expectLogged(a, 2, "INFO.*a setting no longer differs")
	})
}

func TestOnlySettingsInEffectAreCompared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startComparingCluster(t)
		const url, topics, listener = "webhook.w.url=http://127.0.0.1:1/in", "webhook.w.topics=/w", "listener.x.port=0"
		rules := c.writeRules("topic read #")
		a := c.start("a", listener, url, topics)
		b := c.start("b", listener, "listener.backend.port=0", "listener.backend.aclFile="+rules)
		c.expect("", a, b)

		c.reload(b, listener, "nodeTimeout=20s", url+"?token=other", topics, "webhook.w.headers=Authorization: other")
		c.expect("", a, b)
		c.reload(b, listener, url, topics, "webhook.w.format=raw")
		c.expect("webhook.w.format", a, b)
		c.reload(b, listener, "listener.x.aclFile="+rules)
		c.expect("listener.x.aclFile", a, b)
		c.reload(a, listener, "aclFile="+c.writeRules("topic read #"))
		c.expect("aclFile", a, b)

		// The previous rules stay in effect if a file is invalid or is removed from the settings.
		testutil.Must(t, os.WriteFile(rules, []byte("invalid"), 0o600))
		c.reload(b, listener)
		c.expect("aclFile", a, b)
	})
}

func TestRolloutIsNoProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startComparingCluster(t)
		nodes := []*simulated{c.start("n"), c.start("n"), c.start("n")}
		for i, want := range []string{"willGrace", "willGrace", ""} {
			nodes[i].Stop()
			nodes[i] = c.start("n", "willGrace=1m")
			if want != "" {
				time.Sleep(3 * time.Minute)
			}
			c.expect(want, nodes...)
		}
		c.expectLogged(nodes[0], 1, "a setting differs")
	})
}

func TestRestartsDoNotHideDifference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startComparingCluster(t)
		a := c.start("a")
		for _, want := range []string{"p2p", "p2p", "p2p!"} {
			odd := c.start("odd", "p2p=false")
			time.Sleep(105 * time.Second)
			c.expect(want, a)
			odd.Stop()
			time.Sleep(10 * time.Second)
			c.expect("", a)
		}
	})
}

func TestDifferenceIsShownUntilTheNodeDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRosterRocketMQ(t)
		a, b := startListed(t, f, "a"), startListed(t, f, "b", "orderedGroups=<g>")
		time.Sleep(2 * time.Second)
		a.get("/api/v1/nodes", `"differences":[{"key":"orderedGroups"`)
		a.get("/api/v1/overview", `"differences":[{"key":"orderedGroups"`, `"health":"well"`)
		a.get("/nodes", "orderedGroups", "&lt;g&gt;", "not set")
		a.get("/settings", "&lt;g&gt;", b.self().ID)

		b.link.Unplug()
		time.Sleep(20 * time.Second)
		a.get("/api/v1/overview", `"differences":[],"coverage":{"complete":true`)
		b.get("/settings", "Node a ("+a.self().ID+") is not covered")

		b.link.PlugIn()
		time.Sleep(30 * time.Second)
		a.get("/settings", "&lt;g&gt;", b.self().ID)
	})
}
