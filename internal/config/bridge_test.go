package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func loadBridge(settings ...string) (*Config, *Report, error) {
	set := []string{"bridge.up.address=cloud", "bridge.up.topics=a/# out 1"}
	for _, s := range settings {
		set = append(set, "bridge."+s)
	}
	return Load(Options{Set: set})
}

func TestBridgeDefaults(t *testing.T) {
	c, report, err := loadBridge("up.caFile=ca.pem", "up.cleanSession=true", "up.reconnectMin=1m", "up.username=u", "up.password=hush",
		"up.address=cloud,wss://cloud/?token=hush")
	if err != nil {
		t.Fatal(err)
	}
	b := c.Consumers()[0].(*bridge.Config)
	if b.Addresses[0].URL() != "mqtts://cloud:1883" || !b.LocalCleanSession || b.ReconnectMax != time.Minute ||
		!strings.HasSuffix(b.ClientID, "-up") || b.NotificationTopic != "$SYS/broker/connection/"+b.ClientID+"/state" {
		t.Errorf("got %+v", b)
	}
	for _, v := range report.Values {
		if strings.Contains(v.Value, "hush") {
			t.Errorf("%s reveals a secret: %s", v.Key, v.Value)
		}
	}
}

func TestInvalidBridges(t *testing.T) {
	for settings, want := range map[string]string{
		"up.topics=a/#/b":                       "valid topic filter",
		"up.address=mqtt://user:hush@cloud":     "without a user",
		"two.address=cloud":                     "bridge.two.topics is missing",
		"two.topics=a":                          "bridge.two.address",
		"up.password=hush":                      "requires bridge.up.username",
		"up.certFile=cert.pem":                  "set together",
		"up.bindAddress=eth0":                   "IP address",
		"up.reconnectMin=2s up.reconnectMax=1s": "must not exceed",

		"up.clientId=a two.clientId=a two.address=cloud two.topics=a": "disconnect each other",
	} {
		_, _, err := loadBridge(strings.Fields(settings)...)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}

// mosquitto runs a bridge with such a topic, so its configuration must start here too.
func TestUnusableNotificationTopic(t *testing.T) {
	for _, setting := range []string{"bridge.up.notificationTopic=$SYS/x/state", "bridge.up.clientId=a+b"} {
		c, report := mustLoad(t, Options{Set: []string{"bridge.up.address=cloud", "bridge.up.topics=t out 1", setting}})
		if got := c.Bridges["up"].Notifications; got != bridge.NotifyNone || !strings.Contains(fmt.Sprint(report.Warnings),
			"no notifications") {
			t.Errorf("%s: notifications are %q, and the warnings are %q", setting, got, report.Warnings)
		}
	}
}

func TestWarningsAboutBridgeRules(t *testing.T) {
	for rules, want := range map[string]string{
		`# out 1 "" site/; # in 1 cmd/ site-cmd/`: "",
		`a out 1; # in 1; b out 1`:                "",
		`"living room/#" out 1 "" "my site/"`:     "",
		`"" in 1 a "b c"`:                         "",
		`a out 1 # to the cloud`:                  "",
		`a out 1 # to the cloud; temporary`:       "ends at a semicolon",
		`"a out 1"`:                               "enclosed in quotes",
		`'a'`:                                     "enclosed in quotes",
	} {
		_, report, err := loadBridge("up.topics=" + rules)
		got := ""
		for _, w := range append(report.Warnings, fmt.Sprint(err)) {
			if strings.Contains(w, "comment") || strings.Contains(w, "quotes") {
				got += w
			}
		}
		if (err != nil) != strings.Contains(want, "semicolon") || (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q and %v, want %q", rules, got, err, want)
		}
	}
}

func TestDefaultClientID(t *testing.T) {
	const address, topics = "bridge.a.b.address=hub", "bridge.a.b.topics=#"
	translated := []Setting{{Key: "bridge.a.b.clientId", Value: "gw.1.a", From: MosquittoDefault}}
	for name, c := range map[string]struct {
		options   Options
		container bool
		id        string
		want      *bridge.HostID
	}{
		"a machine": {id: "gw-1-a-b", want: &bridge.HostID{Suffix: "-a-b", Unique: true, InTopic: true}},
		"a cluster": {
			options: Options{Set: []string{"NAMESRV_ADDR=127.0.0.1:9876"}},
			id:      "rocketmqtt-a-b", want: &bridge.HostID{Suffix: "-a-b", Kept: true, Unique: true, InTopic: true},
		},
		"a chosen ID": {options: Options{Base: translated, Set: []string{"bridge.a.b.clientId=x"}}, container: true, id: "x"},
		"a container": {
			container: true, id: "gw-1-a-b",
			want: &bridge.HostID{Suffix: "-a-b", Kept: true, Unique: true, InTopic: true},
		},
		"mosquitto.conf": {
			options: Options{Base: translated}, id: "gw.1.a",
			want: &bridge.HostID{Suffix: ".a", InTopic: true},
		},
		"mosquitto.conf in a cluster": {
			options: Options{Base: translated, Set: []string{"NAMESRV_ADDR=127.0.0.1:9876"}},
			id:      "gw.1.a", want: &bridge.HostID{Suffix: ".a", Kept: true, InTopic: true},
		},
	} {
		c.options.Host, c.options.Set = &Host{Name: "gw.1", IsContainer: c.container}, append(c.options.Set, address, topics)
		cfg, _, err := Load(c.options)
		testutil.Must(t, err)
		if b := cfg.Bridges["a.b"]; b.ClientID != c.id || !reflect.DeepEqual(b.HostID, c.want) {
			t.Errorf("%s: got %s and %+v", name, b.ClientID, b.HostID)
		}
	}
}

// The line that keeps an old client ID has the form in which the bridge was configured.
func TestClientIDSettingInTheEnvironment(t *testing.T) {
	o := Options{Host: &Host{Name: "gw"}, Environ: []string{"ROCKETMQTT_BRIDGE_UP_ADDRESS=hub", "ROCKETMQTT_BRIDGE_UP_TOPICS=#"}}
	cfg, _, err := Load(o)
	testutil.Must(t, err)
	o.Environ = append(o.Environ, cfg.Bridges["up"].Spelling.Of("clientId=")+"old-up")
	cfg, _, err = Load(o)
	testutil.Must(t, err)
	if id := cfg.Bridges["up"].ClientID; id != "old-up" {
		t.Errorf("%q yields the ID %s", o.Environ, id)
	}
}
