package mosquitto

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	identity  = "listener 8883|certfile /c|keyfile /k|cafile /a|require_certificate true|use_identity_as_username true|"
	aclPlugin = "plugin_load a mosquitto_acl_file.so|plugin_opt_acl_file /a|"
	// unexplained ends the report about a line whose case no code has thought of.
	unexplained = "has no effect; remove the line"
)

// sampleValues returns two different values of a directive that are not its default.
func sampleValues(d directive) []string {
	special := map[string]string{
		"listener": "1900|1901", "protocol": "websockets|http_api", "socket_domain": "ipv4|ipv6", "max_qos": "0|1",
		"tls_version": "tlsv1.2|tlsv1.3", "bridge_tls_version": "tlsv1.2|tlsv1.3", "bridge_protocol_version": "mqttv31|mqttv50",
		"persistent_client_expiration": "1d|2d", "bridge_session_expiry_interval": "5|6", "restart_timeout": "5|6",
		"log_dest": "stdout|syslog", "log_type": "subscribe|error", "log_facility": "1|2", "enable_proxy_protocol": "1|2",
		"websockets_headers_size": "70000|80000", "bind_address": "127.0.0.2|::1", "include_dir": "/d|/missing", "plugin_use": "a|b",
		"plugin": "mosquitto_acl_file.so|mosquitto_persist_sqlite.so",
	}
	switch {
	case special[d.name()] != "":
		return strings.Split(special[d.name()], "|")
	case d.syntax == boolean:
		return []string{"true", "false"}
	case d.syntax == number:
		return []string{"2001", "2002"}
	}
	return []string{"one", "two"}
}

// outcome is what becomes of a file.
type outcome struct {
	settings map[string]string
	messages string
}

func outcomeOf(t *testing.T, lines ...string) outcome {
	t.Helper()
	got, err := translateLines(strings.Join(lines, "|"), Flags{})
	messages := append([]string{fmt.Sprint(err)}, got.Warnings...)
	if slices.ContainsFunc(messages, func(text string) bool { return strings.Contains(text, unexplained) }) {
		t.Errorf("%s: no cause is given: %s", lines, messages)
	}
	return outcome{settingsOf(got), strings.Join(messages, "\n") + "\n"}
}

// notices reports whether the line with the given number has changed the translation, or is named.
func (o outcome) notices(number int, without outcome) bool {
	isNamed := slices.ContainsFunc([]string{":", ";", " ", "\n"}, func(end string) bool {
		return strings.Contains(o.messages, fmt.Sprint("m.conf:", number, end))
	})
	return isNamed || !maps.Equal(o.settings, without.settings)
}

// Each directive is inserted at every position of each file, once and twice.
func TestEveryLineTakesEffectOrIsReported(t *testing.T) {
	// Both values of these can be true of the same broker.
	alwaysHonored := map[string]string{
		"check_retain_source":   "without an ACL file, nobody loses access",
		"per_listener_settings": "without security options, the listeners are alike",
	}
	for _, base := range []string{
		"", open, "port 1883|password_file /p|acl_file /a", withTLS + "protocol websockets", identity,
		"per_listener_settings true|" + open + "listener 1884|password_file /p|listener_allow_anonymous false",
		"listener 0 /s|listener 8080|protocol http_api", "listener 1883 ::1|enable_proxy_protocol 2|require_certificate true",
		aclPlugin + open + "plugin_use a", bridged + "notifications false", "persistence true|log_dest stderr|log_type none",
	} {
		lines := strings.Split(strings.TrimSuffix(base, "|"), "|")
		plain := outcomeOf(t, lines...)
		if len(plain.settings) == 0 {
			t.Fatalf("%s: %s", base, plain.messages)
		}
		for _, d := range directives() {
			name, values := strings.Replace(d.name(), "*", "acl_file", 1), sampleValues(d)
			for _, at := range testutil.Short([]int{0, len(lines)}, positions(len(lines))) {
				with := func(values ...string) outcome {
					all := slices.Clone(lines)
					for i, v := range values {
						all = slices.Insert(all, at+i, name+" "+v)
					}
					return outcomeOf(t, all...)
				}
				isRepeated := func(i int) bool { return slices.Contains(lines, name+" "+values[i]) }
				one, other := with(values[0]), with(values[1])
				first, second := one.notices(at+1, plain) || isRepeated(0), other.notices(at+1, plain) || isRepeated(1)
				isNoticed := first && second
				if d.syntax == boolean { // one value says what is the case anyway
					isNoticed = first || second
				}
				if !isNoticed && alwaysHonored[name] == "" {
					t.Errorf("%s: %s is lost as line %d", base, name, at+1)
				}
				twice := with(values...)
				if len(twice.settings) > 0 && !isRepeated(0) && !slices.Contains(d.accepted, values[0]) && !twice.notices(at+1, other) {
					t.Errorf("%s: the first of two %s is lost as line %d", base, name, at+1)
				}
			}
		}
	}
}

func positions(lines int) (all []int) {
	for i := range lines + 1 {
		all = append(all, i)
	}
	return all
}

// In want, reports are separated by |. Each has the number of the line, a ! if it stops the start,
// and a part of its text.
func TestIneffectiveLines(t *testing.T) {
	const pwPlugin = "plugin_load p mosquitto_password_file.so|plugin_opt_password_file /p|"
	for lines, want := range map[string]string{
		"listener 1883|allow_anonymous false|listener 1884|allow_anonymous true": "2! allow_anonymous true at m.conf:4 replaces it",
		open + "allow_anonymous false":                                           "2 listener_allow_anonymous",
		"port 1|port 2":                                                          "1 a listener line for each port",
		open + "max_qos 1|maximum_qos 0|max_qos 1":                               "4 max_qos at m.conf:5 replaces it",
		withTLS + "require_certificate true|require_certificate false":           "5! replaces it",
		"per_listener_settings true|per_listener_settings false":                 "1! replaces it",
		"persistence false|plugin mosquitto_persist_sqlite.so|plugin_opt_sync 1": "2 built-in|1 m.conf:2 replaces it|3 does not use it",

		aclPlugin + "plugin_opt_acl_file /b|" + open + "plugin_use a":      "2! load the plugin once for each file",
		aclPlugin + "plugin_opt_password s3cret|" + open + "plugin_use a":  "3 belongs to plugin_load at m.conf:1",
		aclPlugin + "plugin_opt_password_file /p|" + open + "plugin_use a": "3! belongs to plugin_load at m.conf:1",
		aclPlugin + open: "1! add 'plugin_use a'",
		aclPlugin + aclPlugin + open + "plugin_use a":                        "3! has the same name",
		aclPlugin + open + "plugin_use a|plugin_use a":                       "",
		pwPlugin + "listener 1883|plugin_use p|" + identity + "plugin_use p": "11! certificates alone",

		"password_file /p|" + identity:                                      "1! use_identity_as_username true at m.conf:7",
		"allow_anonymous true|" + identity:                                  "1 admits only clients with a certificate",
		identity + "use_subject_as_username true":                           "7! use_identity_as_username true at m.conf:6",
		open + "password_file /p|use_username_as_clientid true":             "2 refuses clients without a user name",
		"allow_anonymous false|listener 1883|listener_allow_anonymous true": "1! listener_allow_anonymous true at m.conf:3",
		open + "auto_id_prefix a|listener_auto_id_prefix b":                 "3 overrides it",
		"per_listener_settings true|acl_file /a|" + open:                    "2! move it below the listener line",
		open + "use_identity_as_username true":                              "3! without TLS",
		withTLS + "crlfile /r":                                              "5! add require_certificate true",
		open + "listener 8080|protocol http_api|require_certificate true":   "4 is skipped|5 the listener at m.conf:3 is skipped",
		open + "enable_proxy_protocol 0":                                    "3! turns the PROXY protocol on",
		"listener 1883 localhost|bind_interface none0":                      "2 waits for it|1! bind_interface at m.conf:2",
		"listener 1883 ::1|socket_domain ipv4":                              "2 the address of listener at m.conf:1",
		"listener 1883 127.0.0.1 ::1|log_type error warning":                "1 a line of its own|2 a line of its own",
		"max_packet_size 2000 KB # c":                                       "1 remove the rest",

		"per_listener_settings true|allow_anonymous false|listener 1883|password_file /p": "2 move it below",

		"persistence false|persistence_file a.db":                     "2 remove that line",
		"log_dest stdout|log_dest none":                               "1 log_dest at m.conf:2 overrides it",
		"log_dest stdout|log_type error|log_type none":                "1 m.conf:3 overrides it|2 m.conf:3 overrides it",
		bridged + "notifications false|notifications_local_only true": "5 notifications false at m.conf:4",
		bridged + "topic a in 1 b/ c/ d/|restart_timeout 1 2 3":       "4 word 5|5 word 2",
		remote + "topic home/# out 1|topic !home/private out 1":       "4! such as 'topic home/NAME/# out 1'",

		// These lines are honored, although they change nothing or matter only to some listeners.
		"persistence true|persistence 1|" + open + "allow_anonymous true":                              "",
		"allow_anonymous false|" + identity + "use_subject_as_username false|protocol mqtt":            "",
		"password_file /p|allow_anonymous true|listener 1883|" + identity:                              "",
		"allow_anonymous false|listener 1883|listener 1884|listener_allow_anonymous true":              "",
		open + "listener_allow_anonymous true|require_certificate false|socket_domain ipv4":            "",
		"log_dest none|log_dest stdout|log_dest stdout|log_type none|log_type all|log_type error":      "",
		bridged + "topic a in|notifications true|notifications_local_only false|bridge_insecure false": "",
		// Debian's file, and that of Home Assistant's add-on without its plugin
		"pid_file /r/m.pid|persistence true|persistence_location /v/|log_dest file /l/m.log|" + open: "",
		"protocol mqtt|user root|log_dest stdout|log_type error|log_type warning|log_type notice|log_type information|" +
			"log_timestamp_format %H:%M %S|persistence true|persistence_location /data/|password_file /p|listener 1883|protocol mqtt|" +
			"listener 8884|protocol websockets|cafile /c|certfile /c|keyfile /k|require_certificate false": "8 RFC 3339|1 move it below",
	} {
		got, err := translateLines(lines, Flags{})
		var reports []string
		for _, text := range got.Warnings {
			reports = append(reports, strings.Replace(text, ": ", " ", 1))
		}
		if err != nil {
			for _, text := range strings.Split(err.Error(), "\n")[1:] {
				reports = append(reports, strings.Replace(text, ": ", "! ", 1))
			}
		}
		wanted := strings.FieldsFunc(want, func(r rune) bool { return r == '|' })
		if !slices.EqualFunc(reports, wanted, func(report, want string) bool {
			head, part, _ := strings.Cut(want, " ")
			return strings.HasPrefix(report, "m.conf:"+head+" ") && strings.Contains(report, part) && !strings.Contains(report, "s3cret")
		}) {
			t.Errorf("%s:\ngot  %q\nwant %q", lines, reports, wanted)
		}
	}
}

func TestReplacementAcrossFiles(t *testing.T) {
	got, err := translateLines("max_keepalive 9|include_dir /d|include_dir /d", Flags{})
	testutil.Must(t, err)
	var lines []string
	for _, text := range got.Overridden {
		line, cause, _ := strings.Cut(text, ": max_keepalive: ")
		lines = append(lines, line)
		if cause != "is overridden by max_keepalive at /d/B.conf:1" || strings.Contains(fmt.Sprint(got.Warnings), "max_keepalive") {
			t.Errorf("got %s, and %v", text, got.Warnings)
		}
	}
	if !slices.Equal(lines, []string{"m.conf:1", "/d/A.conf:1", "/d/a.conf:1"}) {
		t.Errorf("got %q", lines)
	}
}

func TestNestedIncludeMayHideRestrictions(t *testing.T) {
	files := memoryFiles{"m.conf": "include_dir /d", "/d/a.conf": "include_dir /e", "/e/a.conf": "acl_file /a"}
	_, err := translate("m.conf", Flags{}, files)
	if err == nil || !strings.Contains(err.Error(), "/d/a.conf:1: include_dir: has no effect") {
		t.Errorf("got %v", err)
	}
}

func TestFlagsThatOverrideLines(t *testing.T) {
	const lines = "log_type error|log_dest stdout|connection_messages false|persistence true|persistence_location /a"
	for want, flags := range map[string]Flags{
		"m.conf:1: log_type: has no effect, because -v":            {Verbose: true},
		"m.conf:3: connection_messages: has no effect, because -v": {Verbose: true},
		"m.conf:2: log_dest: has no effect, because -q":            {Quiet: true},
		"because " + PersistenceVariable + " replaces it":          {PersistenceLocation: "/b"},
	} {
		got, err := translateLines(lines, flags)
		if err != nil || !strings.Contains(fmt.Sprint(got.Warnings), want) {
			t.Errorf("got %v and %v, want %q", got.Warnings, err, want)
		}
	}
}

// Package config reports a line whose key needs another key, because --set may supply that one.
func TestLinesWithoutPrerequisite(t *testing.T) {
	for lines, want := range map[string]string{
		bridged + "threshold 5":                                    "(m.conf:4) has no effect because bridge.b.startType",
		withTLS + "tls_version tlsv1.3|ciphers HIGH":               "(m.conf:6) has no effect because listener.1883.tlsMinVersion",
		open + "allow_zero_length_clientid false|auto_id_prefix a": "(m.conf:4) has no effect because listener.1883.allowEmptyClientId",
		"log_facility 3":                                           "(m.conf:1) has no effect because logDestinations",

		bridged + "threshold 10|idle_timeout 60|round_robin false|bridge_insecure false": "",
		"allow_anonymous true|listener 1883 ::1|socket_domain ipv6":                      "",
	} {
		got, err := translateLines(lines, Flags{})
		testutil.Must(t, err)
		_, report, err := config.Load(config.Options{Base: got.Settings})
		warnings := strings.Join(report.Warnings, "\n")
		if err != nil || !strings.Contains(warnings, want) || (want == "" && warnings != "") {
			t.Errorf("%s: got %q and %v, want %q", lines, warnings, err, want)
		}
	}
}

func TestBridgeThatAsksForTLSNeedsIt(t *testing.T) {
	for _, line := range []string{"bridge_tls_version tlsv1.2", "bridge_alpn mqtt", "bridge_insecure true"} {
		got, err := translateLines(bridged+line, Flags{})
		testutil.Must(t, err)
		_, _, err = config.Load(config.Options{Base: got.Settings})
		if err == nil || !strings.Contains(err.Error(), "(m.conf:4) is set: add 'bridge_cafile FILE'") {
			t.Errorf("%s: %v", line, err)
		}
	}
}
