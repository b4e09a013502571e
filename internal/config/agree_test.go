package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// loadShared loads a node with a bridge, a webhook and the settings, which are separated by |.
func loadShared(t *testing.T, settings string) *Config {
	t.Helper()
	set := onRocketMQ("enableMetaModule=true", "bridge.b.address=hub", "bridge.b.topics=a/#",
		"webhook.w.url=http://app/in", "webhook.w.topics=a/#")
	c, _ := mustLoad(t, Options{Set: append(set, strings.FieldsFunc(settings, func(r rune) bool { return r == '|' })...)})
	return c
}

func differingKeys(a, b map[string]string) string {
	return strings.Join(slices.DeleteFunc(slices.Sorted(maps.Keys(a)), func(key string) bool {
		other, both := b[key]
		return !both || other == a[key]
	}), " ")
}

func TestSharedValues(t *testing.T) {
	for _, c := range []struct{ a, b, want string }{
		{"", "nodeTimeout=20s|queueFailover=never", "nodeTimeout queueFailover"},
		{"", "isolateUsers=false|maxSessionExpiry=7d", "isolateUsers@0.9 maxSessionExpiry@0.9"},
		{"", "queueFailover=10000ms|maxRetainedBytes=1024m|p2p=yes", ""},
		{"memoryLimit=128MB", "memoryLimit=8GB", "maxPacketSizeInByte"},
		{"memoryLimit=1GB", "memoryLimit=8GB|mqttPort=1|dataDir=x|localAddress=n|maxConn=5|logLevel=warn|drainTime=1m", ""},
		{"orderedGroups=a,b|showPublishersTo=u,v", "orderedGroups=b, a,b|showPublishersTo=v,u", ""},
		{"staticFirstTopics=a,b|replacedBrokers=a:c;b:c", "staticFirstTopics=b/x,a|replacedBrokers=b:c,a:c", ""},
		{"staticFirstTopics=a", "", "staticFirstTopics"},
		{"staticFirstTopics=a|p2p=false", "p2p=false", ""},
		{"enableMetaModule=false|willGrace=1s", "", "enableMetaModule"},
		{"tagRules=a/# tag=x;a/b tag=y", "tagRules=a/b tag=y;a/# tag=x", "tagRules"},
		{"httpAclUrl=http://one/acl", "httpAclUrl=http://two/acl", ""},
		{"httpAclUrl=http://one/acl", "", "httpAclUrl"},
		{"bridge.b.topics=a/#;b in 1|bridge.b.address=x,y", "bridge.b.topics=a/# out 1; b  IN 1|bridge.b.address=mqtt://y:1883,X", ""},
		{"bridge.b.topics=a/#;# out 0 a/ x/", "bridge.b.topics=# out 0 a/ x/;a/#", "bridge.b.topics@0.9"},
		{"bridge.b.address=other|webhook.w.batchSize=2", "", "bridge.b.address webhook.w.batchSize"},
		{"webhook.w.topics=a;b", "webhook.w.topics=b,a|webhook.w.url=https://app/in", "webhook.w.url"},
	} {
		a, b := loadShared(t, c.a), loadShared(t, c.b)
		if got := differingKeys(SharedValues(a, a), SharedValues(b, b)); got != c.want {
			t.Errorf("%q and %q differ in %q, want %q", c.a, c.b, got, c.want)
		}
	}
}

func TestAdmissionIsCompared(t *testing.T) {
	const (
		file    = "passwordFile=p|"
		named   = file + "listener.x.port=1|"
		backEnd = "mqttPort=off|mqttWsPort=off|listener.backend.port=1|"
		tls     = file + "enableTlsServer=true|sslServerCertFile=c|sslServerKeyFile=k|sslCaCertFile=ca|"
	)
	for _, c := range []struct{ a, b, want string }{
		{file, file + "allowAnonymous=true|bindClientId=equal", "allowAnonymous bindClientId"},
		{file + "login=file,users,anonymous", "passwordFile=other|allowAnonymous=true", ""},
		{file, "jwtSecretFile=s|jwtClaims=aud=a", "login"},
		{"jwtSecretFile=s|jwtClaims=aud=a", "jwtSecretFile=t|jwtUserClaim=name", "jwtClaims jwtUserClaim"},
		{file, file + "mqttWsLogin=anonymous", "mqttWsLogin"},
		{file + "mqttWsPort=off", file + "mqttWsLogin=anonymous", ""},
		{tls, tls + "needClientAuth=true", "needClientAuth"},
		{file, tls + "needClientAuth=true", ""},
		{tls + "login=file,users,certificate", tls + "certificateUser=commonName", ""},
		{tls + "certificateUser=subject", tls + "certificateUser=commonName", "certificateUser"},
		{named, named + "listener.x.allowAnonymous=true", "listener.x.allowAnonymous"},
		{named, named + "listener.x.login=file|listener.x.bindClientId=equal", "listener.x.bindClientId listener.x.login"},
		{named + "bindClientId=equal", backEnd + "allowAnonymous=true", ""},
		{backEnd + file, backEnd + file + "allowAnonymous=true", "listener.backend.allowAnonymous"},
		{backEnd, backEnd + "listener.backend.trustUsername=true", "listener.backend.trustUsername"},
	} {
		a, b := loadShared(t, c.a), loadShared(t, c.b)
		if got := differingKeys(SharedValues(a, a), SharedValues(b, b)); got != c.want {
			t.Errorf("%q and %q differ in %q, want %q", c.a, c.b, got, c.want)
		}
	}
}

func TestReloadedListenerIsCompared(t *testing.T) {
	const listener = "mqttPort=1883|mqttWsPort=8888|listener.x.port=1|listener.x.certFile=c|listener.x.keyFile=k|listener.x.caFile=ca|"
	started := loadShared(t, listener)
	for settings, want := range map[string]string{
		listener + "listener.x.requireCertificate=true|listener.x.trustUsername=true": "listener.x.requireCertificate",
		"": "",
	} {
		if got := differingKeys(SharedValues(started, started), SharedValues(started, loadShared(t, settings))); got != want {
			t.Errorf("reloading %q changed %q, want %q", settings, got, want)
		}
	}
}

func TestSharedValuesAreInEffect(t *testing.T) {
	started, reloaded := loadShared(t, ""), loadShared(t, "nodeTimeout=20s|webhook.w.format=raw|listener.new.port=1")
	before, after := SharedValues(started, started), SharedValues(started, reloaded)
	if got := differingKeys(before, after); got != "webhook.w.format" || len(after) != len(before) {
		t.Errorf("the reload changed %q, and added %d keys", got, len(after)-len(before))
	}
}

func TestSecretsAreNotShared(t *testing.T) {
	// Some services take a token as the user name.
	credential := regexp.MustCompile(`(?i)password|secret|token|\busername|accessKey|keyFile`)
	for _, k := range documentedKeys() {
		switch {
		case !k.MustAgree:
		case k.Secret || credential.MatchString(k.Name):
			t.Errorf("%s is a secret, so nodes must not compare it", k.Name)
		case k.Redact == nil && k.Allowed != files().allowed:
		case k.comparedForm == nil || strings.Contains(k.comparedForm("wss://host/hush?hush"), "hush"):
			t.Errorf("nodes must not compare the path or query of %s", k.Name)
		}
	}

	c := loadShared(t, "username=hush|secretKey=hush|rocketmqAccessKey=hush|rocketmqSecretKey=hush|httpAclUrl=http://a/hush?hush|"+
		"bridge.b.address=wss://hub/hush?hush|bridge.b.username=hush|bridge.b.password=hush|"+
		"webhook.w.url=https://app/hush?hush|webhook.w.headers=Authorization: hush")
	if all := fmt.Sprint(SharedValues(c, c)); strings.Contains(all, "hush") {
		t.Errorf("the shared values contain a secret: %s", all)
	}
}

// A sentence in a key's description would ask for something that no node checks.
func TestOnlyTheMarkAsksForAgreement(t *testing.T) {
	asks := regexp.MustCompile(`(same|identical)[^.]* (all nodes|every node)`)
	for _, k := range documentedKeys() {
		if asks.MatchString(k.Doc) {
			t.Errorf("%s: use mustAgree instead of %q", k.Name, asks.FindString(k.Doc))
		}
	}
}

func TestKeysNeedingSupport(t *testing.T) {
	for settings, want := range map[string]string{
		"":                                    "",
		"isolateUsers=no|maxMessageExpiry=0s": "",
		"maxMessageExpiry=1h":                 "maxMessageExpiry",
	} {
		if got := strings.Join(loadShared(t, settings).KeysNeedingSupport(), " "); got != want {
			t.Errorf("%q: got %q, want %q", settings, got, want)
		}
	}
}
