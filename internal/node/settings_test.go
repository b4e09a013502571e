package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestSettingsAfterReload(t *testing.T) {
	const (
		open = "a.port=0 a.allowAnonymous=true "
		hook = "webhook.w.url=http://127.0.0.1:1/ webhook.w.topics="
		tls  = open + "a.certFile=cert a.keyFile=key "
	)
	// In want, ! marks a value that lasts until a restart, and - a key that is not listed.
	type reload struct{ listeners, global, want string }
	cert, key := newKeyPair(t)
	for name, tt := range map[string]struct {
		start   string
		reloads []reload
	}{
		"reloadable and not": {open, []reload{
			{open, hook + "old drainTime=1s maxPayloadSize=7", "webhook.w.topics=old drainTime=1s maxPayloadSize=0!"},
			{open, hook + "new webhook.w.headers=A:b", "webhook.w.topics=new webhook.w.headers=******** maxPayloadSize=0"},
			{open, "", "webhook.w.topics=-"},
		}},
		"listener renamed": {open, []reload{
			{"b.port=0 b.allowAnonymous=true", "", "listener.a.port=0! listener.b.port=- listener.b.allowAnonymous=-"},
			{open, "", "listener.a.port=0"},
		}},
		"secured, then opened": {open, []reload{
			{"a.port=0 a.passwordFile=users", "aclFile=acl", "listener.a.login=file listener.a.allowAnonymous=- aclFile=acl"},
			{open, "", "listener.a.login=file! listener.a.passwordFile=users! listener.a.allowAnonymous=- aclFile=acl!"},
		}},
		"global key replaced by the listener's": {open, []reload{
			{"a.port=0", "passwordFile=users", "passwordFile=users allowAnonymous=false"},
			{open, "", "passwordFile=users! allowAnonymous=false!"},
		}},
		"one listener of two": {open + "b.port=0 b.passwordFile=users b.aclFile=acl", []reload{{
			"a.port=0 a.passwordFile=users b.port=0 b.passwordFile=others b.aclFile=off", "aclFile=acl",
			"listener.a.passwordFile=users listener.b.passwordFile=users! listener.b.aclFile=acl! aclFile=acl",
		}}},
		"TLS changed, then removed": {tls, []reload{
			{tls + "a.tlsMinVersion=1.3", "", "listener.a.tlsMinVersion=1.3"},
			{open, "", "listener.a.tlsMinVersion=1.3! listener.a.certFile=cert! listener.a.keyFile=key!"},
		}},
		"TLS added": {open, []reload{{tls, "", "listener.a.certFile=- listener.a.keyFile=-"}}},
	} {
		t.Run(name, func(t *testing.T) {
			s := startSite(t, tt.start, "users", "", "others", "", "acl", "topic #", "cert", cert, "key", key)
			for i, r := range tt.reloads {
				testutil.Must(t, os.WriteFile(filepath.Join(s.dir, config.ConnectConf), []byte(siteConf(r.listeners)), 0o600))
				next, _ := mustLoad(t, config.Options{ConfDir: s.dir, DataDir: s.cfg.Store.DataDir, Set: strings.Fields(r.global)})
				s.reloads <- next
				testutil.Receive(t, s.ready)
				for pair := range strings.FieldsSeq(r.want) {
					if key, want, _ := strings.Cut(pair, "="); s.shownSetting(key) != want {
						t.Errorf("reload %d: %s is %q, want %q", i+1, key, s.shownSetting(key), want)
					}
				}
			}
		})
	}
}

func (s *site) shownSetting(key string) string {
	for _, v := range s.console.admin.Settings() {
		if v.Key == key {
			return strings.TrimPrefix(v.Value, s.dir+string(filepath.Separator)) + map[bool]string{true: "!"}[v.RestartRequired]
		}
	}
	return "-"
}

func TestSuccessorShowsItsOwnSettings(t *testing.T) {
	cfg, _ := mustLoad(t, config.Options{DataDir: t.TempDir()})
	next, _ := mustLoad(t, config.Options{DataDir: t.TempDir(), Set: []string{"maxPayloadSize=7", "logFormat=json"}})
	n := newNode(cfg, nil, Control{})
	n.reloaded.Store(next)
	if got := strings.Join(changedValues(cfg.Settings, n.successor().cfg.Settings), " "); got != "maxPayloadSize" {
		t.Errorf("the changed settings are %q, want only maxPayloadSize", got)
	}
}
