package config

import (
	"encoding/binary"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
)

func inUTF16(order binary.ByteOrder, mark bool, s string) string {
	if mark {
		s = "\ufeff" + s
	}
	var b []byte
	for _, u := range utf16.Encode([]rune(s)) {
		b, _ = binary.Append(b, order, u)
	}
	return string(b)
}

// However a conf file was saved, it says what the clean one does; above all it has the same login.
func TestSavedForms(t *testing.T) {
	const clean = "username=fleet\nsecretKey=s3cret\nenableMetaModule=false\nretentionTime=2d\nsegmentSize=32MB\nlocalAddress=Gerät 7\nmaxConn=5000\nstore=embedded\nretainMsgExpire=never\nmqttWsPort=off\n"
	want, _ := mustLoad(t, Options{ConfDir: dir(t, ServiceConf, clean)})
	if want.Auth.Username != "fleet" || want.Cluster.LocalAddress != "Gerät 7" || want.Store.RetentionTime != 48*time.Hour {
		t.Fatalf("%+v", want)
	}
	other := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(clean) }
	for name, text := range map[string]string{
		"byte order mark":        "\ufeff" + clean,
		"Windows":                strings.ReplaceAll(clean, "\n", "\r\n"),
		"old Mac":                strings.ReplaceAll(clean, "\n", "\r"),
		"UTF-16, little endian":  inUTF16(binary.LittleEndian, true, clean),
		"UTF-16, big endian":     inUTF16(binary.BigEndian, true, clean),
		"UTF-16, no mark":        inUTF16(binary.LittleEndian, false, strings.ReplaceAll(clean, "\n", "\r\n")),
		"UTF-16, no mark, other": inUTF16(binary.BigEndian, false, clean),
		"no end of line":         strings.TrimSuffix(clean, "\n"),
		"blanks":                 other("=", " = ", "2d\n", "2d  \n", "5000\n", "5000\t\n", "7\n", "7 \u00a0\n"),
		"blanks of web pages":    other("=", "\u00a0=", "maxConn", "\u200bmaxConn", "2d", "\u00a02d\u00a0"),
		"other case":             other("username", "Username", "secretKey", "SECRETKEY", "maxConn", "maxconn"),
		"words apart":            other("secretKey", "secret_key", "maxConn", "max-conn", "localAddress", "local.address"),
		"colons":                 other("=", ": "),
		"yes and no":             other("=false", "=No"),
		"on and off":             other("=false", "=OFF", "=off", "=Off", "=never", "=Never"),
		"0":                      other("=false", "=0"),
		"long units":             other("2d", "2 days", "32MB", "32 MiB"),
		"short units":            other("2d", "48 hr", "32MB", "32m"),
		"quotes":                 other("=false", `="false"`, "5000", "'5000'", "2d", `"2d"`),
		"titles":                 "[rocketmqtt]\n\nSettings of the site\n" + clean,
	} {
		t.Run(name, func(t *testing.T) {
			got, _ := mustLoad(t, Options{ConfDir: dir(t, ServiceConf, text)})
			got.TLS.CertFile, got.TLS.KeyFile = want.TLS.CertFile, want.TLS.KeyFile // in another directory
			if !reflect.DeepEqual(got, want) {
				t.Errorf("got  %+v\nwant %+v", got, want)
			}
		})
	}
}

// The same forms count in the environment and with --set.
func TestSaidForms(t *testing.T) {
	c, _ := mustLoad(t, Options{
		Environ: []string{"ROCKETMQTT_SECRET_KEY=s3cret\n", "ROCKETMQTT_USERNAME=fleet\r\n", `ROCKETMQTT_MAX_CONN="7"`},
		Set:     []string{"enable-meta-module=No", "SegmentSize = 32 MiB"},
	})
	if c.Auth.SecretKey != "s3cret" || c.Auth.Username != "fleet" || c.Connections.Max != 7 || c.Meta.Enabled || c.Store.SegmentSize != 32<<20 {
		t.Errorf("%+v", c)
	}
}

// What cannot be read for certain is refused, with the line and the cause.
func TestUnclearForms(t *testing.T) {
	for text, want := range map[string]string{
		"maxConn=7\nlocalAddress=Ger\xe4t": "service.conf:2: not UTF-8, but in the code page of some machine: save the file as UTF-8",
		"username=fleet\x00":               "service.conf: not a text file",
		"user_nme=fleet":                   `service.conf:1: no key is called "user_nme"; did you mean username?`,
		"secretkeys=s":                     "did you mean secretKey?",
		"maxConn=7 # at most":              `maxConn="7 # at most": want a whole number`,
		"maxConn=5.000":                    "want a whole number",
		"segmentSize=32,5MB":               "want bytes",
	} {
		_, _, err := Load(Options{ConfDir: dir(t, ServiceConf, text)})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// Paths may be written as Windows shows them. Elsewhere a backslash that Java properties leave out is named.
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
	_, r := mustLoad(t, Options{ConfDir: dir(t, ServiceConf, "localAddress=a\\tb\\u0041\\\\c\ndataDir=D:\\data\n")})
	if len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], `service.conf:2: the backslash before "d" is left out: double the backslash`) {
		t.Errorf("warnings %q", r.Warnings)
	}
}

// A file that Windows has given another name is pointed at.
func TestMisnamed(t *testing.T) {
	for _, name := range []string{"service.conf.txt", "Service.conf"} {
		_, r := mustLoad(t, Options{ConfDir: dir(t, ConnectConf, "maxConn=7\n", name, "username=u\nsecretKey=k\n")})
		if len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], name+" is not read: its name must be service.conf") {
			t.Errorf("%s: warnings %q", name, r.Warnings)
		}
	}
}

// The variables of a Service that is called like a key are left out, with one line for all.
func TestKubernetes(t *testing.T) {
	c, r := mustLoad(t, Options{Environ: []string{
		"ROCKETMQTT_MQTT_SERVICE_HOST=10.96.12.7", "ROCKETMQTT_MQTT_SERVICE_PORT=1883", "ROCKETMQTT_MQTT_SERVICE_PORT_MQTT_TLS=8883", "ROCKETMQTT_MQTT_PORT=tcp://10.96.12.7:1883",
		"ROCKETMQTT_MQTT_PORT_1883_TCP=tcp://10.96.12.7:1883", "ROCKETMQTT_MQTT_PORT_1883_TCP_PROTO=tcp", "ROCKETMQTT_MQTT_PORT_1883_TCP_PORT=1883", "ROCKETMQTT_MQTT_PORT_1883_TCP_ADDR=10.96.12.7",
		"ROCKETMQTT_PORT=tcp://10.96.12.8:1883", "ROCKETMQTT_SERVICE_HOST=10.96.12.8", "ROCKETMQTT_MQTT_TLS_PORT=8884", "ROCKETMQTT_MAX_CONN=7",
	}})
	if c.Listeners.TCP.Port != 1883 || c.Connections.Max != 7 {
		t.Errorf("%+v", c)
	}
	if len(r.Warnings) != 2 || !strings.Contains(r.Warnings[0], "Kubernetes") || strings.Count(r.Warnings[0], "ROCKETMQTT_") != 10 || !strings.Contains(r.Warnings[1], "mqttTlsPort") {
		t.Errorf("warnings %q", r.Warnings)
	}
}
