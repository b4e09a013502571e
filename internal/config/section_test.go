package config

import (
	"slices"
	"strings"
	"testing"
)

func TestSectionsComeFromEverySource(t *testing.T) {
	c, r := mustLoad(t, Options{
		Base:    []Setting{{"listener.plant-1.a.port", "1", "m.conf:3"}, {"listener.plant-1.a.maxQos", "1", "m.conf:4"}},
		ConfDir: confDir(t, ConnectConf, "listener.plant-1.a.port=2\nlistener.unused.port=\n"),
		Environ: []string{"ROCKETMQTT_LISTENER_PLANT_1_A_MAX_CONN=7", "ROCKETMQTT_LISTENER_MY_LAN_PORT=3"},
		Set:     []string{"Listener.my_lan.max_conn=9"},
	})
	plant, lan := c.Listeners.Named["plant-1.a"], c.Listeners.Named["my_lan"]
	if len(c.Listeners.Named) != 2 || plant.Port != 2 || plant.MaxConn != 7 || plant.MaxQoS != 1 ||
		lan.Port != 3 || lan.MaxConn != 9 || lan.MaxQoS != 2 {
		t.Errorf("%v: %+v, %+v", c.Listeners.Named, plant, lan)
	}
	if !slices.Contains(r.Values, Value{"listener.plant-1.a.maxQos", "1", "m.conf:4"}) || len(r.Warnings) > 0 {
		t.Errorf("values %v, warnings %q", r.Values, r.Warnings)
	}
}

func TestMisspelledSectionKeysAreErrors(t *testing.T) {
	for setting, want := range map[string]string{
		"listener.a.aclFlie=x":              "did you mean listener.a.aclFile?",
		"listner.a.aclFile=x":               "did you mean listener.a.aclFile?",
		"listener.a.nothingLikeIt=x":        `unknown key "listener.a.nothingLikeIt"`,
		"listener.port=1":                   "want listener.NAME.port",
		"listener.a/b.port=1":               "want listener.NAME.port",
		"ROCKETMQTT_LISTENER_A_ACL_FLIE=x":  "did you mean ROCKETMQTT_LISTENER_A_ACL_FILE?",
		"ROCKETMQTT_LISTENER_A_MAX_QOS=two": "listener.a.maxQos",
	} {
		o := Options{Set: []string{setting}}
		if strings.HasPrefix(setting, envPrefix) {
			o = Options{Environ: []string{setting}}
		}
		if _, _, err := Load(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", setting, err, want)
		}
	}
}

func TestChangedSections(t *testing.T) {
	old, _ := mustLoad(t, Options{Set: []string{"listener.a.port=1", "listener.b.port=2"}})
	next, _ := mustLoad(t, Options{Set: []string{"listener.a.port=3", "listener.c.port=2"}})
	if got := strings.Join(Changed(old, next), " "); got != "listener.a.port listener.b listener.c" {
		t.Error(got)
	}
	plain, _ := mustLoad(t, withListener("@port=1"))
	secure, _ := mustLoad(t, withListener("@port=1 @certFile=c @keyFile=k"))
	renewed, _ := mustLoad(t, withListener("@port=1 @certFile=d @keyFile=k"))
	if !slices.Equal(Changed(plain, secure), []string{"listener.a.certFile"}) || Changed(secure, renewed) != nil {
		t.Errorf("enabling TLS: %q, another certificate: %q", Changed(plain, secure), Changed(secure, renewed))
	}
}
