//go:build linux && long

package e2e

import (
	"slices"
	"testing"
)

// exception lists cells that are worse than on mosquitto on purpose. docs/reference/libraries.md
// has the same list, with the remedies.
type exception struct {
	events []string
	apps   []string // nil for all
	reason string
	// dependsOn names the version or the race without which the cells are not worse, if any.
	dependsOn string
}

func exceptions() []exception {
	const oldLibmosquitto = "libmosquitto before 2.0.15, which takes the broker's DISCONNECT for its own"
	return []exception{
		{
			events: []string{"full-disk", "full-disk-new-session"}, apps: []string{"java-3"},
			reason: "we refuse what we cannot store, which takes a disconnect in MQTT 3, and the app does not reconnect",
		},
		{
			events: []string{"full-disk-new-session"}, apps: []string{"go-3", "java-5", "java-reconnect-3", "java-reconnect-5"},
			reason:    "we refuse a new session that we cannot store, and the library does not retry its first CONNECT",
			dependsOn: "how much of the space that the broker frees in an emergency is left when the app connects",
		},
		{events: []string{"acl-granted"}, reason: "we refuse a forbidden subscription, and no library repeats it"},
		{events: []string{"denied-will"}, reason: "we refuse a client whose will is forbidden"},
		{
			events: []string{"takeover", "kick"}, apps: []string{"libmosquitto-5"},
			reason: "we send a DISCONNECT at a takeover, and for an operator", dependsOn: oldLibmosquitto,
		},
		{
			events: []string{"sleep"}, apps: []string{"libmosquitto-5"},
			reason:    "we send a DISCONNECT at a keep-alive timeout",
			dependsOn: oldLibmosquitto + ", if it reads that packet before it notices the timeout itself",
		},
		{
			events: []string{"password-no-signal"}, apps: []string{"mqttjs-3", "mqttjs-5", "libmosquitto-5", "java-3", "java-5"},
			reason: "we apply a changed password file without a signal, and the app does not retry",
		},
		{
			events: []string{"password-rehashed"}, apps: []string{"java-3", "java-5"},
			reason: "we keep no passwords, so a new salt in the file is a new password to us, and the app does not reconnect",
		},
		{
			events: []string{"password-rehashed"}, apps: []string{"libmosquitto-5"},
			reason: "we send a DISCONNECT when the operator changes a client's password hash", dependsOn: oldLibmosquitto,
		},
		{
			events: []string{"too-large"}, apps: []string{"mqttjs-3", "nodered-3"},
			reason: "MQTT 3 cannot refuse the message, and the library publishes nothing else while it resends it",
		},
		{
			events: []string{"too-large"}, apps: []string{"go-3"},
			reason: "MQTT 3 cannot refuse the message, and the library pauses longer after each connection that it resends it on",
		},

		// These faults of Paho for Java occur with either broker, but not in every run.
		{
			events: []string{"kill-qos2", "lost-pubcomp", "backlog"}, apps: []string{"java-reconnect-5"},
			reason:    "it resends a message with a topic alias of its previous connection, or delivers a resent QoS 2 message again",
			dependsOn: "a message that is in flight when the connection ends",
		},
		{
			events: []string{"sleep"}, apps: []string{"java-reconnect-3", "java-reconnect-5"},
			reason: "it fails to reconnect after a failed write", dependsOn: "a race in the library",
		},
	}
}

func checkAgainstExceptions(t *testing.T, eventName, appName string, isWorse bool) {
	all := exceptions()
	i := slices.IndexFunc(all, func(x exception) bool {
		return slices.Contains(x.events, eventName) && (x.apps == nil || slices.Contains(x.apps, appName))
	})
	switch {
	case i < 0 && isWorse:
		t.Errorf("%s is worse off than with mosquitto", appName)
	case i >= 0 && isWorse:
		t.Logf("%s is an exception: %s", appName, all[i].reason)
	case i >= 0 && all[i].dependsOn == "":
		t.Errorf("%s is no longer worse off than with mosquitto; remove its exception, also from the manual", appName)
	}
}

// checkExceptionNames keeps an exception from outliving its event or its app.
func checkExceptionNames(t *testing.T, all []*event, kinds []appKind) {
	for _, x := range exceptions() {
		for _, name := range x.events {
			if !slices.ContainsFunc(all, func(e *event) bool { return e.name == name }) {
				t.Errorf("an exception names the unknown event %s", name)
			}
		}
		for _, name := range x.apps {
			if !slices.ContainsFunc(kinds, func(k appKind) bool { return k.name() == name }) {
				t.Errorf("an exception names the unknown app %s", name)
			}
		}
	}
}
