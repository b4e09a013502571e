package config

import (
	"encoding/binary"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
)

func encodeUTF16(order binary.ByteOrder, mark bool, s string) string {
	if mark {
		s = "\ufeff" + s
	}
	var b []byte
	for _, u := range utf16.Encode([]rune(s)) {
		b, _ = binary.Append(b, order, u)
	}
	return string(b)
}

// Variations in encoding, line endings and spelling yield the same configuration as the plain file.
// In particular, the credentials must not be lost.
func TestFileVariations(t *testing.T) {
	const clean = "username=fleet\nsecretKey=s3cret\nenableMetaModule=false\nretentionTime=2d\nsegmentSize=32MB\n" +
		"localAddress=Gerät 7\nmaxConn=5000\nstore=embedded\nretainMsgExpire=never\nmqttWsPort=off\n"
	want, _ := mustLoad(t, Options{ConfDir: confDir(t, ServiceConf, clean)})
	if want.Auth.Username != "fleet" || want.Cluster.LocalAddress != "Gerät 7" || want.Store.RetentionTime != 48*time.Hour {
		t.Fatalf("%+v", want)
	}
	other := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(clean) }
	for name, text := range map[string]string{
		"byte order mark":                   "\ufeff" + clean,
		"Windows":                           strings.ReplaceAll(clean, "\n", "\r\n"),
		"classic Mac OS":                    strings.ReplaceAll(clean, "\n", "\r"),
		"UTF-16, little endian":             encodeUTF16(binary.LittleEndian, true, clean),
		"UTF-16, big endian":                encodeUTF16(binary.BigEndian, true, clean),
		"UTF-16, little endian without BOM": encodeUTF16(binary.LittleEndian, false, strings.ReplaceAll(clean, "\n", "\r\n")),
		"UTF-16, big endian without BOM":    encodeUTF16(binary.BigEndian, false, clean),
		"no final newline":                  strings.TrimSuffix(clean, "\n"),
		"whitespace":                        other("=", " = ", "2d\n", "2d  \n", "5000\n", "5000\t\n", "7\n", "7 \u00a0\n"),
		"Unicode spaces":                    other("=", "\u00a0=", "maxConn", "\u200bmaxConn", "2d", "\u00a02d\u00a0"),
		"different case":                    other("username", "Username", "secretKey", "SECRETKEY", "maxConn", "maxconn"),
		"word separators":                   other("secretKey", "secret_key", "maxConn", "max-conn", "localAddress", "local.address"),
		"colons":                            other("=", ": "),
		"yes and no":                        other("=false", "=No"),
		"on and off":                        other("=false", "=OFF", "=off", "=Off", "=never", "=Never"),
		"0":                                 other("=false", "=0"),
		"long units":                        other("2d", "2 days", "32MB", "32 MiB"),
		"short units":                       other("2d", "48 hr", "32MB", "32m"),
		"quotes":                            other("=false", `="false"`, "5000", "'5000'", "2d", `"2d"`),
	} {
		t.Run(name, func(t *testing.T) {
			got, _ := mustLoad(t, Options{ConfDir: confDir(t, ServiceConf, text)})
			// these paths depend on the conf directory
			got.TLS.CertFile, got.TLS.KeyFile = want.TLS.CertFile, want.TLS.KeyFile
			got.Settings = want.Settings // their sources differ
			if !reflect.DeepEqual(got, want) {
				t.Errorf("got  %+v\nwant %+v", got, want)
			}
		})
	}
}

// The environment and --set accept the same variations as conf files.
func TestEnvAndFlagVariations(t *testing.T) {
	c, _ := mustLoad(t, Options{
		Environ: []string{"ROCKETMQTT_SECRET_KEY=s3cret\n", "ROCKETMQTT_USERNAME=fleet\r\n", `ROCKETMQTT_MAX_CONN="7"`},
		Set:     []string{"enable-meta-module=No", "SegmentSize = 32 MiB"},
	})
	if c.Auth.SecretKey != "s3cret" || c.Auth.Username != "fleet" || c.Connections.Max != 7 || c.Meta.Enabled ||
		c.Store.SegmentSize != 32<<20 {
		t.Errorf("%+v", c)
	}
}

// Ambiguous input is rejected with its line number and the cause.
func TestAmbiguousInput(t *testing.T) {
	for text, want := range map[string]string{
		"maxConn=7\nlocalAddress=Ger\xe4t": "service.conf:2: not valid UTF-8: save the file as UTF-8",
		"username=fleet\x00":               "service.conf: not a text file",
		"user_nme=fleet":                   `service.conf:1: unknown key "user_nme"; did you mean username?`,
		"secretkeys=s":                     "did you mean secretKey?",
		"maxConn=7 # at most":              `maxConn="7 # at most": want a whole number`,
		"maxConn=5.000":                    "want a whole number",
		"segmentSize=32,5MB":               "want bytes",
	} {
		_, _, err := Load(Options{ConfDir: confDir(t, ServiceConf, text)})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// Unescaped Windows paths are accepted. In other values, a backslash that parsing drops causes a
// warning.
func TestBackslashes(t *testing.T) {
	for said, want := range map[string]string{
		`C:\certs\new\mqtt.crt`:     `C:\certs\new\mqtt.crt`,
		`C\:\\certs\\new\\mqtt.crt`: `C:\certs\new\mqtt.crt`,
		`C:\\certs\\new\\mqtt.crt`:  `C:\certs\new\mqtt.crt`,
		`\\server\new\mqtt.crt`:     `\\server\new\mqtt.crt`,
		`\\\\server\\new\\mqtt.crt`: `\\server\new\mqtt.crt`,
		`/etc/my\ certs/mqtt.crt`:   `/etc/my certs/mqtt.crt`,
	} {
		got, errs := parseFile("x.conf", keepBackslashes([]byte("a=1\nsslServerCertFile="+said+"\r\nb=2")))
		if len(errs) > 0 || len(got) != 3 || got[1].value != want {
			t.Errorf("%s: %+v, %v, want %s", said, got, errs, want)
		}
	}
	_, r := mustLoad(t, Options{ConfDir: confDir(t, ServiceConf, "localAddress=a\\tb\\u0041\\\\c\ndataDir=D:\\data\n")})
	if len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], `service.conf:2: the backslash before "d" is dropped: double it`) {
		t.Errorf("warnings %q", r.Warnings)
	}
}

// A conf file with a .txt suffix or the wrong letter case may hold a restriction.
func TestMisnamedFile(t *testing.T) {
	for _, name := range []string{"service.conf.txt", "Service.conf"} {
		_, _, err := Load(Options{ConfDir: confDir(t, ConnectConf, "maxConn=7\n", name, "username=u\nsecretKey=k\n")})
		if err == nil || !strings.Contains(err.Error(), name+" would be ignored: rename it to service.conf") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Kubernetes sets environment variables for each Service, and their names can collide with keys.
// Such variables are ignored, with a single warning for all of them.
func TestKubernetes(t *testing.T) {
	c, r := mustLoad(t, Options{Environ: []string{
		"ROCKETMQTT_MQTT_SERVICE_HOST=10.96.12.7", "ROCKETMQTT_MQTT_SERVICE_PORT=1883", "ROCKETMQTT_MQTT_SERVICE_PORT_MQTT_TLS=8883",
		"ROCKETMQTT_MQTT_PORT=tcp://10.96.12.7:1883",
		"ROCKETMQTT_MQTT_PORT_1883_TCP=tcp://10.96.12.7:1883", "ROCKETMQTT_MQTT_PORT_1883_TCP_PROTO=tcp",
		"ROCKETMQTT_MQTT_PORT_1883_TCP_PORT=1883", "ROCKETMQTT_MQTT_PORT_1883_TCP_ADDR=10.96.12.7",
		"ROCKETMQTT_PORT=tcp://10.96.12.8:1883", "ROCKETMQTT_SERVICE_HOST=10.96.12.8", "ROCKETMQTT_MQTT_TLS_PORT=8884",
		"ROCKETMQTT_MAX_CONN=7",
	}})
	if c.Listeners.TCP.Port != 1883 || c.Connections.Max != 7 {
		t.Errorf("%+v", c)
	}
	if len(r.Warnings) != 2 || !strings.Contains(r.Warnings[0], "Kubernetes") || strings.Count(r.Warnings[0],
		"ROCKETMQTT_") != 10 || !strings.Contains(r.Warnings[1], "mqttTlsPort") {
		t.Errorf("warnings %q", r.Warnings)
	}
}
