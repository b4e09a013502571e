package config

import (
	"fmt"
	"strings"
	"testing"
)

// withListener returns the options for settings in which "@" stands for "listener.a.".
func withListener(settings string) Options {
	return Options{Set: strings.Fields(strings.ReplaceAll(settings, "@", "listener.a."))}
}

func TestNamedListenerDefaults(t *testing.T) {
	for settings, want := range map[string]string{
		"@port=1":                                        "[anonymous] [localhost] acl= console=9091",
		"@port=1 @passwordFile=p":                        "[file] [*] acl= console=off",
		"@port=1 passwordFile=p aclFile=g":               "[file users] [*] acl=g console=off",
		"@port=1 login=users aclFile=g":                  "[users] [localhost] acl=g console=off",
		"@port=1 @login=users aclFile=g":                 "[users] [localhost] acl=g console=off",
		"@port=1 @passwordFile=p @allowAnonymous=true":   "[file anonymous] [*] acl= console=off",
		"@port=1 @passwordFile=p jwtKeyFile=k":           "[file] [*] acl= console=off",
		"@port=1 @passwordFile=p allowAnonymous=true":    "[file] [*] acl= console=off",
		"@port=1 @login=anonymous passwordFile=p":        "[anonymous] [localhost] acl= console=off",
		"@port=1 @aclFile=own":                           "[anonymous] [localhost] acl=own console=off",
		"@port=1 @aclFile=off aclFile=g":                 "[anonymous] [localhost] acl= console=off",
		"@port=1883 @allowAnonymous=true @bindAddress=*": "[anonymous] [*] acl= console=9091",
		"@port=9091": "[anonymous] [localhost] acl= console=off",
		"@socket=s bindAddress=* allowAnonymous=true":               "[anonymous] [] acl= console=9091",
		"@port=1 @passwordFile=p @login=file":                       "[file] [*] acl= console=off",
		"@port=1 @bindAddress=::1 mqttPort=1 bindAddress=127.0.0.1": "[anonymous] [::1] acl= console=9091",

		"@port=1 @certFile=c @keyFile=k @caDir=d @certificateUser=subject":         "[certificate] [*] acl= console=off",
		"@port=1 @certFile=c @keyFile=k @caFile=d @requireCertificate=true":        "[anonymous] [localhost] acl= console=off",
		"@port=1 @passwordFile=p allowAnonymous=false mqttPort=off mqttWsPort=off": "[file] [*] acl= console=off",
	} {
		c, _, err := Load(withListener("mqttPort=1884 mqttWsPort=off " + settings))
		if err != nil {
			t.Errorf("%s: %v", settings, err)
			continue
		}
		l := c.Listener("a")
		if got := fmt.Sprintf("%v %v acl=%s console=%v", l.Methods, l.BindAddress, l.ACLFile, c.Console.Port); got != want {
			t.Errorf("%s: got %s, want %s", settings, got, want)
		}
	}
}

func TestNamedListenerErrors(t *testing.T) {
	for settings, want := range map[string]string{
		"@aclFile=x":                                   "listener.a.aclFile (--set): set listener.a.port or listener.a.socket",
		"@port=1 @socket=s":                            "either a port or a socket",
		"listener.tls.port=1":                          "choose another name",
		"@port=1 @bindAddress=*":                       "exposes the broker to other machines",
		"@port=1 bindAddress=* mqttPort=off":           "exposes the broker to other machines",
		"@port=1 allowAnonymous=false":                 "no client could connect",
		"@port=1 @login=file":                          "lists file: set passwordFile",
		"@port=1 @login=anonymous @passwordFile=p":     "does not list file",
		"@port=1 @login=anonymous @allowAnonymous=off": "remove one of them",
		"@port=1 @passwordFile=p @trustUsername=true":  "the only method",
		"@port=1 @requireCertificate=true":             "set listener.a.certFile to enable TLS",
		"@port=1 @certFile=c":                          "set listener.a.keyFile",
		"@port=1 @certFile=c @keyFile=k @crlFile=r":    "set listener.a.caFile",
		"@port=1 @certificateUser=subject":             "certificate authentication requires TLS",
		"@port=1 @proxyProtocolCertificates=true":      "set proxyProtocolTrustedIPs",
		"@port=1 mqttPort=1":                           "are both 1",
		"@socket=s listener.b.socket=s":                "are both s",
		"@port=off mqttPort=off mqttWsPort=off":        "all listeners are off",
	} {
		if _, _, err := Load(withListener(settings)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", settings, err, want)
		}
	}
}

func TestStrictSecurityLevelIsAnError(t *testing.T) {
	for list, valid := range map[string]bool{"HIGH:@SECLEVEL=2": true, "DEFAULT@SECLEVEL=3": false} {
		if _, err := cipherLists().parse(list); (err == nil) != valid {
			t.Errorf("%s: %v", list, err)
		}
	}
}

func TestClientCertificatesClosePlaintextPorts(t *testing.T) {
	for settings, want := range map[string]string{
		"enableTlsServer=true":                      "tls",
		"enableQuic=true":                           "quic",
		"enableTlsServer=true mqttPort=1883":        "tcp tls",
		"enableTlsServer=true mqttWsPort=8888":      "ws tls",
		"enableTlsServer=true mqttPort=":            "tls",
		"enableTlsServer=true @port=1883":           "tls a",
		"enableTlsServer=true needClientAuth=false": "tcp ws tls",
	} {
		o := withListener(settings)
		o.ConfDir = confDir(t, ServiceConf, "needClientAuth=true\nsslCaCertFile=ca\npasswordFile=p")
		c, _ := mustLoad(t, o)
		if got := strings.Join(namesOf(c.AllListeners(), hasPort), " "); got != want {
			t.Errorf("%s: got the listeners %s, want %s", settings, got, want)
		}
	}
}

func TestListenerWarnings(t *testing.T) {
	for settings, want := range map[string]string{
		"allowAnonymous=true":                       "set bindAddress=* to accept others",
		"allowAnonymous=true bindAddress=localhost": "",
		"@port=1 @allowAnonymous=true":              "set listener.a.bindAddress=* to accept others",
		"allowAnonymous=true passwordFile=p":        "",
		"@port=1 @passwordFile=p login=anonymous":   "mqttPort (default) is open without the restrictions of listener.a.port",
		"@port=1883 @passwordFile=p mqttWsPort=off": "",

		"@port=1 @login=anonymous @trustUsername=true passwordFile=p": "can take over the session",
	} {
		_, r := mustLoad(t, withListener(settings))
		if got := strings.Join(r.Warnings, "\n"); !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%s: got %q, want %q", settings, got, want)
		}
	}
}

func TestReportsCoverNamedListeners(t *testing.T) {
	c, r := mustLoad(t, withListener("mqttPort=off mqttWsPort=off @port=1 @passwordFile=p @aclFile=acl listener.b.socket=s"))
	got := fmt.Sprint(r.Access, c.Review(func(string) bool { return true }))
	for _, want := range []string{
		"password in p (listener a)", "Clients on listener a may publish to and read the topics that acl allows",
		"listener.a.port 1 is reachable from the network", "set listener.a.certFile",
		"listener.b.socket s is reachable from this machine only", "every client on listener b may publish",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing from %s", want, got)
		}
	}
	if name := c.InProcessListener().Name; name != "a" {
		t.Errorf("in-process clients use the settings of %s", name)
	}
}
