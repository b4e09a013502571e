package mosquitto

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// memoryFiles holds the text of files by path.
type memoryFiles map[string]string

func (m memoryFiles) read(path string) ([]byte, error) {
	if text, ok := m[path]; ok {
		return []byte(text), nil
	}
	return nil, fs.ErrNotExist
}

func (m memoryFiles) list(dir string) (names []string, err error) {
	for path := range m {
		if filepath.Dir(path) == dir {
			names = append(names, filepath.Base(path))
		}
	}
	if names == nil {
		return nil, fs.ErrNotExist
	}
	return names, nil
}

// translateLines translates a file whose lines are separated by |.
func translateLines(lines string, flags Flags) (*Translation, error) {
	return translate("m.conf", flags, memoryFiles{
		"m.conf":    strings.ReplaceAll(lines, "|", "\n"),
		"/d/a.conf": "max_keepalive 1\nlistener 1884\ninclude_dir /d", "/d/B.conf": "max_keepalive 2\nmax_connections 7\nport 1885",
		"/d/A.conf": "max_keepalive 3", "/d/z.conf~": "max_keepalive 4",
	})
}

func settingsOf(t *Translation) map[string]string {
	all := map[string]string{}
	for _, s := range t.Settings {
		all[s.Key] = s.Value
	}
	return all
}

const (
	open    = "listener 1883|allow_anonymous true|"
	withTLS = open + "certfile /c|keyfile /k|"
	remote  = "connection b|address host|"
	bridged = remote + "topic #|"
)

// In want, L. stands for listener.1883., B. for bridge.b., and an empty value for an absent key.
// Every translation must also be a valid configuration.
func TestTranslation(t *testing.T) {
	cwd, err := os.Getwd()
	testutil.Must(t, err)
	host, err := os.Hostname()
	testutil.Must(t, err)
	for _, c := range []struct{ lines, want, warning string }{
		{
			"", "L.bindAddress=localhost|L.login=anonymous|persistence=|dataDir=rocketmqtt-data|maxSessionExpiry=never|" +
				"maxQueuedMessages=|maxPacketSizeInByte=268435455|deniedWill=drop|" +
				"mqttPort=off|mqttWsPort=off|exporterPort=off|consolePort=off|runAsUser=auto",
			"",
		},
		{"password_file /p", "L.bindAddress=localhost|L.login=file,anonymous|passwordFile=/p", ""},
		{"protocol websockets", "L.protocol=", "m.conf:1: protocol: has no effect"},
		{open, "L.bindAddress=*|L.allowAnonymous=true|L.trustUsername=true", ""},
		{"listener 1883", "L.login=|L.allowAnonymous=false", ""},
		{"\ufeff# c\r|  # c| listener\t1883  ::1 # c\r|allow_anonymous 1 # c\r|", "L.bindAddress=::1|L.login=anonymous", ""},
		{open + "password_file  a b # c ", "passwordFile=" + cwd + "/a b # c", ""},
		{open + "listener 1884 127.0.0.1|listener 1884 ::1|listener 0 /s", "listener.1884-2.bindAddress=::1|listener.unix.socket=/s", ""},
		{open + "socket_domain ipv4|protocol websockets", "L.bindAddress=0.0.0.0|L.protocol=websocket|L.allowedOrigins=*", ""},
		{open + "protocol websockets|websockets_origin https://a|websockets_origin https://b", "L.allowedOrigins=https://a,https://b", ""},
		{open + "socket_domain ipv6|listener 1883 0.0.0.0", "L.bindAddress=::|L.ipv6Only=true|listener.1883-2.ipv6Only=", ""},
		{open + "listener 8080|protocol http_api", "listener.8080.port=", "the listener is skipped"},
		{"allow_anonymous true|max_connections 5|listener 1884", "L.maxConn=5|listener.1884.maxConn=", ""},
		{"allow_anonymous true|max_connections -1|listener 1884", "L.port=", "m.conf:2: max_connections: has no effect"},
		{"allow_anonymous true|listener 1884|bind_address ::1", "L.bindAddress=::1|listener.1884.bindAddress=*", ""},
		{open + "include_dir /d|max_qos 1", "maxKeepAlive=2s|listener.1885.maxConn=7|listener.1884.maxConn=|L.maxQos=1", "/d/a.conf:3"},
		{
			"per_listener_settings true|" + open + "listener 1884|password_file /p|acl_file /a",
			"L.login=anonymous|L.aclFile=|aclFile=|listener.1884.login=file|listener.1884.aclFile=/a", "",
		},
		{open + "password_file /p|listener 1884|listener_allow_anonymous false", "L.login=file,anonymous|listener.1884.login=file", ""},
		{withTLS + "cafile /a|tls_version tlsv1.3", "L.certFile=/c|L.caFile=/a|L.caForChainOnly=true|L.tlsMinVersion=1.3", ""},
		{
			withTLS + "capath /a|require_certificate true|use_subject_as_username true",
			"L.caDir=/a|L.login=certificate|L.certificateUser=subject|L.allowAnonymous=", "admits only clients with a certificate",
		},
		{"persistent_client_expiration 2m", "maxSessionExpiry=60d", ""},
		{"persistent_client_expiration 3h", "maxSessionExpiry=10800s", ""},
		{"persistent_client_expiration 2w", "maxSessionExpiry=14d", ""},
		{"persistent_client_expiration 1y", "maxSessionExpiry=365d", ""},
		{"persistent_client_expiration 999y", "maxSessionExpiry=never", ""},
		{"persistent_client_expiration -1", "maxSessionExpiry=never", ""},
		{
			open + "max_connections -1|max_queued_messages 0|max_inflight_messages 0|message_size_limit 0|max_keepalive 0|sys_interval 0",
			"L.maxConn=0|maxQueuedMessages=0|maxInflight=65535|maxInflightQoS2=65535|maxPayloadSize=0|maxKeepAlive=0s|sysInterval=0s", "",
		},
		{"max_queued_messages 10k", "maxQueuedMessages=10", "counts as 10"},
		{"persistence true", "persistence=true|dataDir=rocketmqtt-data", ""},
		{"persistence false", "persistence=false|dataDir=", ""},
		{"persistence false|persistence_file b.db", "dataDir=", "persistence false at m.conf:1"},
		{"persistence_location v", "persistence=|dataDir=" + cwd + "/v/rocketmqtt-data", ""},
		{"persistence_file b.db", "dataDir=rocketmqtt-data-b.db", ""},
		{"persistence true|persistence_location /v/|persistence_file b.db", "dataDir=/v/rocketmqtt-data-b.db", ""},
		{
			"log_dest stdout|log_dest file /l og|log_dest stdout|log_facility 5",
			"logDestinations=stdout,file|logFile=/l og|logFacility=local5", "",
		},
		{"log_dest file /l|log_dest none", "logDestinations=none|logFile=", "overrides it"},
		{"log_dest dlt", "logDestinations=", "dlt is not supported"},
		{"log_type error|log_type warning|connection_messages false", "logLevel=warn|logConnections=false|logSubscriptions=", ""},
		{"log_type all|log_type error", "logLevel=debug|logSubscriptions=true", ""},
		{"log_type none", "logDestinations=none", ""},
		{"queue_qos0_messages false|tls_keyform pem", "queueQos0=none", ""},
		{"queue_qos0_messages true", "queueQos0=#", ""},
		{"upgrade_outgoing_qos true", "", "m.conf:1: upgrade_outgoing_qos: ignored, because"},
		{withTLS + "ciphers HIGH:!aNULL:@STRENGTH", "L.ciphers=HIGH:!aNULL:@STRENGTH", ""},
		{remote + `topic a out "" ""`, "B.topics=a out 0", "counts as 0"},
		{bridged + "restart_timeout 5 100000", "B.reconnectMax=86400s", ""},
		{"listener 1883 none0|protocol websockets", "L.bindAddress=none0", "write bind_interface none0"},
		{"listener 1883 localhost|protocol websockets", "L.bindAddress=localhost", ""},
		{"listener 1883 mqtt.example.com|protocol websockets", "L.bindAddress=mqtt.example.com", ""},
		{open + "bind_interface none0", "L.bindAddress=*%none0", "the listener waits for it"},
		{open + "bind_interface none0|socket_domain ipv6", "L.bindAddress=::%none0", "the listener waits for it"},
		{
			"listener 1883|enable_proxy_protocol 2|require_certificate true|use_identity_as_username true",
			"L.requireCertificate=true|L.proxyProtocolCertificates=true|L.login=certificate|L.certFile=", "",
		},
		{open + "protocol websockets|websockets_headers_size 40000", "", ""},
		{"max_packet_size 100", "maxPacketSizeInByte=1024", "raised to 1024"},
		{bridged + "bridge_cafile /a|bridge_tls_version tlsv1.1", "B.tlsVersion=1.2", "raised to tlsv1.2"},
		{"plugin_load p /lib/mosquitto_password_file.so|plugin_opt_password_file /p|listener 1883|plugin_use p", "L.passwordFile=/p", ""},
		{open + "global_plugin /lib/mosquitto_acl_file.so|plugin_opt_acl_file /a", "aclFile=/a", ""},
		{bridged, "B.topics=# out 1|B.address=host|B.clientId=" + host + ".b", ""},
		{
			remote + `topic "" IN 2 a/ b # c|topic "a b" both 1 # c|topic a;b out 0 "" c/`,
			`B.topics="" in 2 a/ b; "a b" both 1; "a;b" out 0 "" c/`, "",
		},
		{
			bridged + "restart_timeout 7|keepalive_interval 1|notifications_local_only true|clientid x",
			"B.reconnectMin=7s|B.reconnectMax=7s|B.keepAlive=5s|B.notifications=local|B.clientId=x", "",
		},
		{"connection b|addresses a ::1:8883 # c|topic #|bridge_tls_use_os_certs true", "B.address=mqtts://a:1883,mqtts://[::1]:8883", ""},
		{bridged + "password p|bridge_session_expiry_interval 0", "B.password=|B.sessionExpiry=1s", "remote_username is missing"},
		{bridged, "B.maxQueuedMessages=|B.cleanSession=|B.localCleanSession=|B.sessionExpiry=", ""},
		{"max_queued_messages 100|" + bridged + "local_clientid gw", "B.maxQueuedMessages=100|B.localClientId=gw", ""},
		{"connection a/b|address h|topic #|connection a.b|address i|topic #", "bridge.a_b.address=h|bridge.a_b-2.address=i", ""},
	} {
		got, err := translateLines(c.lines, Flags{})
		if err == nil {
			_, _, err = config.Load(config.Options{Base: got.Settings})
		}
		if err != nil {
			t.Errorf("%s: %v", c.lines, err)
			continue
		}
		settings := settingsOf(got)
		for want := range strings.SplitSeq(strings.NewReplacer("L.", "listener.1883.", "B.", "bridge.b.").Replace(c.want), "|") {
			if key, value, _ := strings.Cut(want, "="); settings[key] != value {
				t.Errorf("%s: %s=%s, want %s", c.lines, key, settings[key], value)
			}
		}
		if len(got.Warnings) != min(len(c.warning), 1) || !strings.Contains(strings.Join(got.Warnings, ""), c.warning) {
			t.Errorf("%s: warnings %q, want %q", c.lines, got.Warnings, c.warning)
		}
	}
}

func TestWebSocketListenerOnInterface(t *testing.T) {
	devices, err := net.Interfaces()
	testutil.Must(t, err)
	translated := func(lines string) map[string]string {
		got, err := translateLines(lines+"|protocol websockets", Flags{})
		testutil.Must(t, err)
		return settingsOf(got)
	}
	for _, device := range devices {
		for _, domain := range []string{"", "|socket_domain ipv4"} {
			want := translated("listener 1883|bind_interface " + device.Name + domain)
			for _, directive := range []string{"listener 1883 ", "bind_address "} {
				if got := translated(directive + device.Name + domain); !maps.Equal(got, want) {
					t.Errorf("%s%s%s: got %v, want %v", directive, device.Name, domain, got, want)
				}
			}
		}
	}
}

// mosquitto does not load a database that is left from the time when it had persistence.
func TestDatabaseNeedsPersistenceLine(t *testing.T) {
	for lines, want := range map[string]string{"": "", "persistence false": "", "persistence true": fsutil.Abs("/v/mosquitto.db")} {
		if got, err := translateLines("persistence_location /v|"+lines, Flags{}); err != nil || got.Database != want {
			t.Errorf("%q: got %q, %v", lines, got.Database, err)
		}
	}
}

// The file ranks above the image's volume, but no store is left behind.
func TestChoiceOfDataDir(t *testing.T) {
	const image, location = "ROCKETMQTT_IMAGE_DATA_DIR=/data", "persistence_location /v"
	for _, c := range []struct{ lines, variables, store, want, warning string }{
		{lines: location, variables: image, want: "/v/rocketmqtt-data"},
		{lines: location, variables: image, store: "/data", want: "/data", warning: "move the files in /data to /v/rocketmqtt-data"},
		{lines: "", variables: image, want: "/data"},
		{lines: "persistence true", variables: image, want: "/data"},
		{lines: "", store: "data", want: "rocketmqtt-data"},
		{lines: "", variables: "ROCKETMQTT_PERSISTENCE=true", want: "rocketmqtt-data"},
		{lines: "persistence true", variables: "ROCKETMQTT_PERSISTENCE=true", store: "data", want: "rocketmqtt-data"},
	} {
		got, err := translateLines(c.lines, Flags{})
		testutil.Must(t, err)
		cfg, report, err := config.Load(config.Options{
			Base: got.Settings, Environ: strings.Fields(c.variables), HasStore: func(dir string) bool { return dir == c.store },
		})
		testutil.Must(t, err)
		warnings := strings.Join(report.Warnings, "\n")
		warnsAsWanted := strings.Contains(warnings, c.warning) && (warnings == "") == (c.warning == "")
		if !cfg.Store.Persistence || cfg.Store.DataDir != c.want || !warnsAsWanted {
			t.Errorf("%+v: got %s, persistence=%t and %q", c, cfg.Store.DataDir, cfg.Store.Persistence, warnings)
		}
	}
}

func TestFlags(t *testing.T) {
	got, err := translateLines("log_type none|connection_messages false", Flags{Ports: []uint16{1, 2}, Verbose: true})
	testutil.Must(t, err)
	s := settingsOf(got)
	if s["listener.1.bindAddress"] != "localhost" || s["listener.2.port"] != "2" || s["listener.1883.port"] != "" ||
		s["logLevel"] != "debug" || s["logDestinations"] != "" {
		t.Errorf("got %v", s)
	}
	got, err = translateLines("persistence true|persistence_location /a", Flags{Verbose: true, Quiet: true, PersistenceLocation: "/b"})
	if s := settingsOf(got); err != nil || s["logDestinations"] != "none" || s["dataDir"] != fsutil.Abs("/b/rocketmqtt-data") {
		t.Errorf("got %v, %v", s, err)
	}
	got, err = translateLines(open, Flags{Ports: []uint16{1}})
	if err != nil || settingsOf(got)["listener.1.port"] != "" || len(got.Warnings) != 1 {
		t.Errorf("-p with a listener: %+v, %v", got, err)
	}
}

func TestErrors(t *testing.T) {
	for lines, want := range map[string]string{
		open + "mount_point a/": "m.conf:3: mount_point: not supported",
		open + "psk_hint h":     "m.conf:3: psk_hint: not supported",
		open + "enable_proxy_protocol 1|require_certificate 1": "needs both certfile and keyfile",
		open + "cafile /a":                    "needs both certfile and keyfile",
		open + "require_certificate true":     "needs both certfile and keyfile",
		open + "tls_version tlsv1.2":          "m.conf:3: tls_version: the listener needs both certfile and keyfile",
		open + "websockets_origin https://a":  "does not use WebSocket",
		"certfile /c|keyfile /k":              "the file has no listener or port line",
		"log_timestmp false":                  "did you mean log_timestamp?",
		"only_my_devices true":                "m.conf:1: only_my_devices: unknown directive",
		open + "accept_protocol_versions 4,5": "cannot refuse MQTT versions",

		withTLS + "require_certificate true":              "set cafile or capath",
		withTLS + "use_identity_as_username true":         "needs require_certificate true",
		withTLS + "ciphers_tls1.3 TLS_AES_256_GCM_SHA384": "cannot be restricted",
		"acl_file /a|check_retain_source true":            "m.conf:2: check_retain_source",
		"acl_file /a|acl_file /b":                         "already set at m.conf:1",
		"acl_file /a|per_listener_settings true":          "must come before",
		"allow_anonymous yes":                             "want true or false",
		"pasword_file /p":                                 "did you mean password_file?",
		"listner 1884":                                    "did you mean listener?",
		"includedir /d":                                   "did you mean include_dir?",
		"include_dir /missing":                            "m.conf:1: include_dir",
		"mqttPort=1883":                                   "want a mosquitto directive",
		"listener 70000":                                  "want a port",
		"listener 0":                                      "path of a Unix socket",
		"persistent_client_expiration 14":                 "m (months)",
		"persistence":                                     "the value is missing",
		"plugin /lib/other.so":                            "plugins are not supported",
		"auth_plugin /lib/go-auth.so|auth_opt_a s3cret":   "httpPreset=go-auth",
		"topic #":                            "must follow a connection line",
		remote:                               "at least one topic line",
		remote + "topic # sideways":          "want in, out or both",
		remote + "topic # out 3":             "want a QoS",
		bridged + "bridge_psk s3cret":        "m.conf:4: bridge_psk",
		bridged + "remote_password a|s3cret": "m.conf:5: want a mosquitto directive",
		bridged + bridged:                    "already used at m.conf:1",
		strings.Repeat("listener 1|", 3000):  "m.conf:1001: listener: a configuration may have at most 1000",
		strings.Repeat("x y|", 1000):         "too many problems",

		open + "enable_proxy_protocol 2|require_certificate true|cafile /a":        "terminates TLS",
		"plugin /lib/mosquitto_dynamic_security.so|plugin_opt_config_file /d.json": "rocketmqtt import /d.json",
	} {
		_, err := translateLines(lines, Flags{})
		if !errors.Is(err, config.ErrInvalid) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%.80s: got %v, want %q", lines, err, want)
		}
	}
}

// In mosquitto, the directives of the second file are part of its comment.
func TestLoneCarriageReturns(t *testing.T) {
	const want = "m.conf:1: a lone carriage return"
	for _, text := range []string{"listener 1883\rallow_anonymous true\r", "# site\racl_file /a\r"} {
		if _, err := translateLines(text, Flags{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// testdata/directives.txt lists the names that mosquitto 1.6.15, 2.0.22 and 2.1.2 accept.
func TestEveryDirectiveHasOneRow(t *testing.T) {
	text, err := os.ReadFile("testdata/directives.txt")
	testutil.Must(t, err)
	var ours []string
	for _, d := range directives() {
		ours = append(ours, d.names...)
		if d.key != "" && config.Declaration(d.fullKey()) == nil {
			t.Errorf("%s: there is no key %s", d.name(), d.fullKey())
		}
	}
	slices.Sort(ours)
	if !slices.Equal(ours, strings.Fields(string(text))) {
		t.Errorf("the table has %q", ours)
	}
}

// Following the line of the warning about a changed host name sets the ID.
func TestDefaultClientID(t *testing.T) {
	load := func(lines string) *config.Bridge {
		got, err := translateLines(lines, Flags{})
		testutil.Must(t, err)
		cfg, _, err := config.Load(config.Options{Base: got.Settings})
		testutil.Must(t, err)
		return cfg.Bridges["b"]
	}
	id := load(bridged).HostID
	if id == nil || id.Suffix != ".b" {
		t.Fatalf("got %+v", id)
	}
	if b := load(bridged + load(bridged).Spelling.Of("clientId=") + "old.b"); b.ClientID != "old.b" || b.HostID != nil {
		t.Errorf("got %s and %+v", b.ClientID, b.HostID)
	}
}

// Conf files that are written from a translation yield the same configuration.
func TestProperties(t *testing.T) {
	got, err := translateLines(withTLS+bridged+`username u|remote_password s3\cret é = #|log_dest file /l\og`, Flags{})
	testutil.Must(t, err)
	dir := t.TempDir()
	for _, name := range []string{config.ConnectConf, config.ServiceConf} {
		testutil.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(got.Properties(name)), 0o600))
	}
	want, _, err := config.Load(config.Options{Base: got.Settings})
	testutil.Must(t, err)
	saved, _, err := config.Load(config.Options{ConfDir: dir})
	testutil.Must(t, err)
	if changed := config.Changed(want, saved); changed != nil || saved.Log.File != `/l\og` {
		t.Errorf("%q differ, and the log file is %s", changed, saved.Log.File)
	}
	if shown := got.Properties(""); strings.Contains(shown, "cret é") || !strings.Contains(shown, "# m.conf:1\nlistener.1883.port=1883\n") {
		t.Errorf("shown:\n%s", shown)
	}
}

func FuzzTranslate(f *testing.F) {
	for _, seed := range []string{
		withTLS + "cafile /a|require_certificate 1", bridged + `topic "a b" in 1 "" x/|restart_timeout 1 2`,
		"include_dir /d|log_dest file x",
		"per_listener_settings true|plugin_load a mosquitto_acl_file|plugin_opt_acl_file x|listener 0 s|plugin_use a",
	} {
		f.Add(seed)
	}
	for _, name := range slices.Sorted(maps.Keys(index())) {
		for _, value := range []string{"true", "-1", "#", `"`} {
			f.Add(open + bridged + name + " " + value)
		}
	}
	f.Fuzz(func(t *testing.T, lines string) {
		got, err := translateLines(lines, Flags{})
		if err != nil {
			if !errors.Is(err, config.ErrInvalid) || got.Settings != nil || strings.Contains(err.Error(), unexplained) {
				t.Fatalf("%v with settings %v", err, got.Settings)
			}
			return
		}
		if len(settingsOf(got)) != len(got.Settings) {
			t.Fatalf("a key is set twice in %v", got.Settings)
		}
		if strings.Contains(fmt.Sprint(got.Warnings), unexplained) {
			t.Fatalf("no cause is given in %v", got.Warnings)
		}
		// An empty value would select our default, which may be less strict.
		for _, s := range got.Settings {
			if s.Value == "" || s.From == "" {
				t.Fatalf("incomplete setting %+v", s)
			}
		}
	})
}
