package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// translated returns the keys of a mosquitto.conf with an open and a closed listener.
func translated() []Setting {
	return []Setting{
		{"mqttPort", "off", "not in m.conf"},
		{"mqttWsPort", "off", "not in m.conf"},
		{"listener.open.port", "1883", "m.conf:1"},
		{"listener.open.bindAddress", "*", "m.conf:1"},
		{"listener.open.login", "anonymous", "m.conf:2"},
		{"listener.open.allowAnonymous", "true", "m.conf:2"},
		{"listener.closed.port", "1884", "m.conf:3"},
		{"listener.closed.allowAnonymous", "false", "m.conf:3"},
		{"aclFile", "/acl", "m.conf:4"},
	}
}

func TestHowSettingsWithoutEffectAreReported(t *testing.T) {
	const refusal, warning, overridden = "refusal", "warning", "overridden"
	file := func(text string) string { return confDir(t, ServiceConf, strings.ReplaceAll(text, " ", "\n")) }
	const secureBridge = "bridge.b.topics=# bridge.b.caFile=/ca"
	const certificates = "enableTlsServer=true needClientAuth=true sslCaCertFile=/ca " +
		"listener.a.port=1 listener.a.certFile=/c listener.a.keyFile=/k"
	for name, tt := range map[string]struct {
		o           Options
		level, want string
	}{
		"a login that reaches only one listener of a mosquitto.conf": {
			Options{Base: translated(), Set: []string{"passwordFile=/p"}},
			refusal,
			"passwordFile (--set) has no effect on listener open because listener.open.login is anonymous (m.conf:2); " +
				"use --set listener.open.login=file,anonymous, or confirm the listener's value with --set listener.open.login=anonymous",
		},
		"the same, confirmed": {Options{Base: translated(), Set: []string{"passwordFile=/p", "listener.open.login=anonymous"}}, "", ""},
		"the same in our format": {
			Options{ConfDir: file("passwordFile=/p listener.open.port=1 listener.open.login=anonymous")}, "", "",
		},
		"the remedy for a variable": {
			Options{Base: translated(), Environ: []string{"ROCKETMQTT_MQTT_LOGIN=anonymous"}}, warning, "; use ROCKETMQTT_MQTT_PORT=PORT",
		},
		"the remedy for a line": {
			Options{ConfDir: file("login=file passwordFile=/p jwtKeyFile=/k")}, warning, "; use login=file,jwt",
		},
		"a method that the command line leaves out": {
			Options{ConfDir: file("passwordFile=/p jwtKeyFile=/k"), Set: []string{"login=file"}}, overridden, "because login is file",
		},
		"a predefined listener that could admit nobody": {
			Options{ConfDir: file("mqttWsPort=off mqttLogin=anonymous allowAnonymous=false listener.a.port=1 listener.a.passwordFile=/p")},
			refusal, "; use mqttPort=off",
		},
		"a listener that is off": {
			Options{ConfDir: file("listener.a.port=off listener.a.maxQos=1")}, warning, "because listener.a.port is off",
		},
		"a port on the command line": {
			Options{ConfDir: file("mqttPort=1"), Set: []string{"mqttPort=2"}}, overridden, "service.conf:1) is overridden by --set",
		},
		"a feature that the command line turns off": {
			Options{ConfDir: file("consoleUsers=/u"), Set: []string{"consolePort=off"}}, overridden, "because consolePort is off (--set)",
		},
		"a variable over a login": {
			Options{ConfDir: file("passwordFile=/p allowAnonymous=false"), Environ: []string{"ROCKETMQTT_ALLOW_ANONYMOUS=true"}},
			overridden, "service.conf:2) is overridden by ROCKETMQTT_ALLOW_ANONYMOUS",
		},
		"a key over a directive": {
			Options{Base: translated(), Set: []string{"aclFile=/other"}}, overridden, "aclFile (m.conf:4) is overridden by --set",
		},
		"the same value twice":  {Options{ConfDir: file("aclFile=/a"), Set: []string{"aclFile=/a"}}, "", ""},
		"two paths of one file": {Options{ConfDir: file("aclFile=/a"), Set: []string{"aclFile=/b/../a"}}, "", ""},
		"another name of a key": {Options{Set: []string{"enableTlsServer=true", "mqttTlsPort=off"}}, warning, "enableTlsServer (--set)"},
		"two lines for a login": {Options{ConfDir: file("aclFile=/a aclFile=/b")}, refusal, "aclFile was already set"},
		"a misspelled login":    {Options{Environ: []string{"ROCKETMQTT_ACL_FIEL=/a"}}, refusal, "did you mean ROCKETMQTT_ACL_FILE?"},
		"two lists of claims":   {Options{Set: []string{"jwtKeyFile=/k", "jwtClaims=aud=a", "jwtClaims=iss=i"}}, refusal, "already set"},
		"a stricter second line": {
			Options{ConfDir: file("passwordFile=/p allowAnonymous=true allowAnonymous=false")}, warning, "using this value",
		},
		"a port that a second line opens": {Options{ConfDir: file("mqttPort=off mqttPort=1")}, warning, "using this value"},

		"an empty list of claims": {Options{Set: []string{"jwtKeyFile=/k", "jwtClaims=,"}}, refusal, "want comma-separated"},
		"an empty value that removes one of two methods": {
			Options{ConfDir: file("passwordFile=/p jwtKeyFile=/k"), Set: []string{"jwtKeyFile="}}, overridden, "jwtKeyFile",
		},
		"an empty value that a stronger source fills": {
			Options{ConfDir: file("aclFile=/a"), Environ: []string{"ROCKETMQTT_ACL_FILE="}, Set: []string{"aclFile=/b"}},
			overridden, "aclFile",
		},
		"an empty value over no restriction": {
			Options{ConfDir: file("passwordFile=/p allowAnonymous=true"), Set: []string{"allowAnonymous="}}, overridden, "allowAnonymous",
		},

		"a default port beside a restricted listener": {
			Options{ConfDir: file("mqttWsPort=off listener.a.port=1 listener.a.passwordFile=/p")},
			refusal, "service.conf:2): use mqttPort=off, or keep it open with mqttPort=1883",
		},
		"a TLS listener beside needClientAuth": {
			Options{ConfDir: file(certificates)},
			refusal, "or confirm the listener's value with listener.a.requireCertificate=false",
		},
		"the same, confirmed by its key": {Options{ConfDir: file(certificates + " listener.a.requireCertificate=false")}, "", ""},
		"needClientAuth without TLS":     {Options{ConfDir: file("needClientAuth=true")}, refusal, ":1) needs TLS: use enableTls"},
		"a hook with a CA but without TLS": {
			Options{ConfDir: file("httpCaFile=/ca httpLoginUrl=http://localhost/")}, refusal, ":2) is not encrypted, although httpCaFile",
		},
		"a bridge with a CA whose second address has no TLS": {
			Options{ConfDir: file("bridge.b.address=a,ws://b:1 bridge.b.topics=# bridge.b.caFile=/ca")}, refusal, "write wss://b:1",
		},
		"a bridge that the command line redirects": {
			Options{ConfDir: file(secureBridge + " bridge.b.address=b"), Set: []string{"bridge.b.address=mqtt://a"}}, overridden, "address",
		},
		"a bridge whose only address is on the command line": {
			Options{ConfDir: file(secureBridge), Set: []string{"bridge.b.address=mqtt://a"}}, refusal, "write mqtts://a:1883",
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, r, err := Load(tt.o)
			has := func(texts ...string) bool {
				return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, tt.want) })
			}
			if (err != nil) != (tt.level == refusal) || (err != nil && !has(err.Error())) ||
				has(r.Warnings...) != (tt.level == warning) || has(r.Overridden...) != (tt.level == overridden) {
				t.Errorf("want %s %q; got %v, warnings %q and overridden settings %q", tt.level, tt.want, err, r.Warnings, r.Overridden)
			}
		})
	}
}

// A variable that a script has failed to set must not take a restriction away.
func TestEmptyValueLiftsNoRestriction(t *testing.T) {
	const (
		tls      = " enableTlsServer=true sslCaCertFile=/ca"
		listener = " mqttPort=off mqttWsPort=off listener.a.port=1 listener.a.certFile=/c listener.a.keyFile=/k listener.a.caFile=/ca"
		bridge   = " bridge.b.address=b bridge.b.topics=#"
	)
	for _, lines := range []string{
		"aclFile=/a", "httpAclUrl=https://h/", "passwordFile=/p", "jwtKeyFile=/k", "httpLoginUrl=https://h/",
		"login=file passwordFile=/p", "jwtClaims=aud=a jwtKeyFile=/k", "bindClientId=equal", "requiredClientIdPrefix=a",
		"bindAddress=127.0.0.1 passwordFile=/p", "allowedOrigins=example.com passwordFile=/p", "mqttPort=off", "consoleAddress=localhost",
		"enableTlsServer=true", "needClientAuth=true" + tls, "sslCrlFile=/r" + tls, "rocketmqTls=true NAMESRV_ADDR=n:1",
		"listener.a.requireCertificate=true" + listener, "listener.a.passwordFile=/p" + listener, "listener.a.aclFile=/a" + listener,
		"listener.a.tlsMinVersion=1.3" + listener, "bridge.b.caFile=/ca" + bridge,
	} {
		key, _, _ := strings.Cut(lines, "=")
		o := Options{ConfDir: confDir(t, ServiceConf, strings.ReplaceAll(lines, " ", "\n"))}
		mustLoad(t, o)
		variable := envPrefix + envName(key)
		o.Environ = []string{variable + "="}
		_, _, err := Load(o)
		if err == nil || !strings.Contains(err.Error(), variable+": the empty value") || !strings.Contains(err.Error(), "service.conf:1") {
			t.Errorf("%s: %v", lines, err)
		}
	}
}

func TestReportsShowNoSecret(t *testing.T) {
	const secret = "s3cret"
	conf := confDir(t, ServiceConf, "secretKey=old-"+secret+"\nhttpAclHeaders=X-Key: "+secret+"\n")
	_, r, err := Load(Options{Base: translated(), ConfDir: conf, Set: []string{
		"username=u", "secretKey=" + secret, "password=" + secret, "httpLoginUrl=https://h/?key=" + secret, "rocketmqSecretKey=" + secret,
		"bridge.b.address=ws://h/?key=" + secret, "bridge.b.topics=#", "bridge.b.roundRobin=true",
	}})
	got := fmt.Sprint(err, r.Warnings, r.Overridden)
	if err == nil || len(r.Warnings) < 4 || len(r.Overridden) == 0 || strings.Contains(got, secret) {
		t.Errorf("got %s", got)
	}
}
