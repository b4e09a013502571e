package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// reconfigure reloads the broker with other listeners, and checks which keys then need a restart.
func (s *site) reconfigure(listeners, needRestart string) {
	s.t.Helper()
	testutil.Must(s.t, os.WriteFile(filepath.Join(s.dir, config.ConnectConf), []byte(siteConf(listeners)), 0o600))
	next, _ := mustLoad(s.t, config.Options{ConfDir: s.dir, DataDir: s.cfg.Store.DataDir})
	s.reloads <- next
	testutil.Receive(s.t, s.ready)
	got := ""
	for _, p := range s.problems.List(health.Reloads) {
		if p.Is(health.RestartRequired) {
			_, got, _ = strings.Cut(p.Text, ": ")
		}
	}
	if got != needRestart {
		s.t.Errorf("a restart is needed for %q, want %q", got, needRestart)
	}
}

func TestReloadRestrictsAccess(t *testing.T) {
	hash, err := auth.HashPassword("open", 1)
	testutil.Must(t, err)
	const open = "a.port=0 b.port=0 b.allowAnonymous=true "
	s := startSite(t, open+"a.allowAnonymous=true a.trustUsername=true", "users", "ann:"+hash, "acl", "pattern readwrite %u/#")
	claimed, other := s.connect("a", "1", asUser("eve")), s.connect("b", "2")

	s.reconfigure(open+"a.allowAnonymous=true a.passwordFile=users", "")
	expectDisconnect(t, claimed, mqtt.NotAuthorized)
	s.expect(s.dial("a"), mqtt.BadUserNameOrPassword, "1", asUser("eve"))
	anonymous, ann := s.connect("a", "3"), s.connect("a", "4", asUser("ann"))
	ann.Subscribe("#", 1)

	s.reconfigure(open+"a.allowAnonymous=false a.passwordFile=users a.aclFile=acl", "")
	expectDisconnect(t, anonymous, mqtt.NotAuthorized)
	s.expect(s.dial("a"), mqtt.BadUserNameOrPassword, "3")
	other.Publish("secret", "1", 1)
	other.Publish("ann/x", "2", 1)
	ann.ExpectMessage("ann/x", "2", 1)

	s.reconfigure(open+"a.allowAnonymous=true a.trustUsername=true", "listener.a.login, aclFile")
	s.expect(s.dial("a"), mqtt.BadUserNameOrPassword, "3")
	ann.Ping()
}

func TestTLS13NeedsNoOlderCipherSuites(t *testing.T) {
	cert, key := newKeyPair(t)
	mustLoad(t, config.Options{DataDir: t.TempDir(), ConfDir: confDir(t, "c", cert, "k", key, config.ConnectConf,
		siteConf("a.port=0 a.allowAnonymous=true a.certFile=c a.keyFile=k a.tlsMinVersion=1.3 a.ciphers=TLS_AES_256_GCM_SHA384"))})
}

func TestUserNameAsClientIDRequiresAName(t *testing.T) {
	s := startSite(t, "a.port=0 a.allowAnonymous=true a.trustUsername=true a.bindClientId=replace")
	s.expect(s.dial("a"), mqtt.NotAuthorized, "")
	s.expect(s.dial("a"), mqtt.NotAuthorized, "c")
	s.connect("a", "c", asUser("ann"))
}
