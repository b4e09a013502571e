package config

import (
	"slices"
	"strings"
	"testing"
)

// A listener has settings of its own, and else those of all. Who lets clients in without login on one of them does not open it to other machines by that.
func TestListeners(t *testing.T) {
	conf := dir(t, ServiceConf, "passwordFile=passwords\nproxyProtocolTrustedIPs=10.0.0.1\n", "passwords", hashedAlice)
	c, r := mustLoad(t, Options{ConfDir: conf, Set: []string{"mqttLogin=anonymous", "mqttWsBindAddress=127.0.0.1", "mqttWsProxyProtocolTrustedIPs=off"}})
	for name, tt := range map[string]struct{ got, want any }{
		"TCP is for this machine":         {strings.Join(c.Listeners.TCP.BindAddress, ","), localhost},
		"TCP needs no login":              {strings.Join(c.Listeners.TCP.Methods, ","), "anonymous"},
		"TCP has the balancers of all":    {len(c.Listeners.TCP.Balancers), 1},
		"WebSocket has the logins of all": {len(c.Listeners.WS.Methods), 0},
		"WebSocket has an address":        {strings.Join(c.Listeners.WS.BindAddress, ","), "127.0.0.1"},
		"WebSocket has no balancers":      {len(c.Listeners.WS.Balancers), 0},
		"all need a login":                {strings.Join(c.Auth.Methods, ","), "file"},
		"health is for whoever connects":  {c.HealthIsHidden(), false},
		"pages must log in":               {strings.Join(c.Listeners.AllowedOrigins, ","), "*"},
	} {
		if tt.got != tt.want {
			t.Errorf("%s: %v, want %v", name, tt.got, tt.want)
		}
	}
	for _, want := range []Value{{"mqttWsProxyProtocolTrustedIPs", "off", "--set"}, {"mqttBindAddress", localhost, "default: mqttLogin=anonymous"}} {
		if !slices.Contains(r.Values, want) {
			t.Errorf("the report has no %+v", want)
		}
	}
	c, _ = mustLoad(t, Options{ConfDir: conf, Set: []string{"mqttWsLogin=anonymous"}})
	if slices.Contains(c.Listeners.AllowedOrigins, "*") {
		t.Error("any web page may use a listener without login")
	}
	c, _ = mustLoad(t, Options{ConfDir: conf, Set: []string{"login=anonymous", "mqttWsLogin=file"}})
	if !c.AnyLogin() || !slices.Equal(c.Listeners.TCP.BindAddress, []string{localhost}) || !slices.Equal(c.Listeners.WS.BindAddress, []string{"*"}) {
		t.Errorf("%+v, %+v", c.Listeners.TCP, c.Listeners.WS)
	}
}

func TestListenersRefused(t *testing.T) {
	for want, set := range map[string][]string{
		"mqttBindAddress (--set)=* opens the broker to other machines": {"mqttBindAddress=*"},
		"mqttWsLogin (--set) names file: set passwordFile":             {"mqttWsLogin=file"},
		"mqttLogin (--set): there are no certificates without TLS":     {"mqttLogin=certificate"},
		`no key is called "mqttTlsLogn"; did you mean mqttTlsLogin?`:   {"mqttTlsLogn=file"},
	} {
		if _, _, err := Load(Options{Set: set}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %q", set, err, want)
		}
	}
	_, r := mustLoad(t, Options{Set: []string{"mqttTlsLogin=file"}})
	if !slices.ContainsFunc(r.Warnings, func(w string) bool {
		return strings.Contains(w, "mqttTlsLogin (--set) does nothing: enableTlsSever is false")
	}) {
		t.Errorf("%q", r.Warnings)
	}
}
