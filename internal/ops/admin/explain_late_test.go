package admin_test

import (
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestExplainLateSubscription(t *testing.T) {
	const late, unsure = "subscribed after the last message", "may have missed it"
	for script, want := range map[string]string{
		"qos1 subscribe":                       late,
		"qos0 subscribe":                       late,
		"busy qos1 subscribe":                  late,
		"busy qos0 200ms subscribe":            late,
		"busy qos0 20ms subscribe":             unsure,
		"qos1 shared":                          late,
		"retained no-retained":                 late,
		"subscribe qos1":                       "",
		"subscribe qos0":                       "",
		"retained 2s subscribe":                "",
		"qos1 subscribe qos0":                  "",
		"qos0 subscribe qos1":                  "",
		"wildcard qos1 2s subscribe":           "",
		"subscribe qos1 2s subscribe":          "",
		"qos1 2s subscribe-with-history":       "",
		"qos1 subscribe 2s disconnect":         "the client is offline",
		"qos1 2s subscribe-to-another-subject": "matches none of the client's filters",
	} {
		testutil.Simulate(t, script, func(t *testing.T) {
			const topic = "fleet/7/set"
			n := admintest.Start(t, admintest.Options{})
			writer, reader := n.Connect("writer"), n.Connect("7")
			subscribe := func(filter string, options ...func(*mqtt.Subscribe)) func() {
				return func() { reader.Subscribe(filter, 1, options...) }
			}
			steps := map[string]func(){
				"qos0":     func() { writer.Publish(topic, "on", 0) },
				"qos1":     func() { writer.Publish(topic, "on", 1) },
				"retained": func() { writer.PublishRetained(topic, "on", 1) },
				"busy": func() { // the number of messages that the reader got proves nothing now
					reader.Subscribe("other", 1)
					writer.Publish("other", "x", 1)
					time.Sleep(time.Second)
				},
				"subscribe": subscribe(topic), "wildcard": subscribe("fleet/#"), "shared": subscribe("$share/g/" + topic),
				"no-retained": subscribe(topic, func(p *mqtt.Subscribe) { p.Filters[0].RetainHandling = 2 }),
				"subscribe-with-history": subscribe(topic, func(p *mqtt.Subscribe) {
					p.User = []mqtt.UserProperty{{Key: []byte("rocketmqtt-from"), Value: []byte("beginning")}}
				}),
				"subscribe-to-another-subject": subscribe("other"),
				"disconnect":                   reader.Disconnect,
			}
			for step := range strings.FieldsSeq(script) {
				if pause, err := time.ParseDuration(step); err == nil {
					time.Sleep(pause)
				} else {
					steps[step]()
				}
			}

			e, err := n.Cluster().Explain(t.Context(), topic, "7", "")
			testutil.Must(t, err)
			if e.Unblocked != (want == late) {
				t.Errorf("Unblocked is %t", e.Unblocked)
			}
			got := e.Cause + e.Unknown
			if !strings.Contains(got, want) || (got == "") != (want == "") || (e.Unknown != "") != (want == unsure) {
				t.Errorf("got %+v, want %q", e, want)
			}
		})
	}
}
