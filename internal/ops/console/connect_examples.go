package console

import (
	"encoding/json"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// The examples run as they are. They read the password from this variable, and tests/e2e runs them.
const passwordVariable = "MQTT_PASSWORD"

// clientSettings are what a client needs to use a listener.
type clientSettings struct {
	admin.Endpoint
	Host, Topic string
	User        string // empty if the listener needs no password
	ClientID    string
}

// example is the code for one client.
type example struct{ id, title, code string }

func (s *clientSettings) examples() []example {
	all := []example{{"paho", "Paho for Python", s.python()}, {"mqttjs", "MQTT.js", s.javaScript()}}
	if s.isWebSocket() { // mosquitto's tools before 2.1 cannot use it
		return all
	}
	return append([]example{{"mosquitto", "mosquitto_sub and mosquitto_pub", s.shell()}}, all...)
}

func (s *clientSettings) isWebSocket() bool { return strings.HasPrefix(s.Protocol, "ws") }

// hasBoundID reports whether the user's name is the only client ID that the listener accepts.
func (s *clientSettings) hasBoundID() bool { return s.BindsClientID && s.User != "" }

func (s *clientSettings) hasTLS() bool { return s.Protocol == "tls" || s.Protocol == "wss" }

// listenerURL returns the address of a listener in the form that most clients accept.
func listenerURL(e *admin.Endpoint, host string) string {
	if e.Socket != "" {
		return e.Socket
	}
	scheme := e.Protocol
	if other, ok := map[string]string{"tcp": "mqtt", "tls": "mqtts"}[scheme]; ok {
		scheme = other
	}
	return scheme + "://" + net.JoinHostPort(host, strconv.Itoa(e.Port))
}

// literal returns a string literal that is valid in both Python and JavaScript.
func literal(text string) string {
	quoted, _ := json.Marshal(text) // a string always encodes
	return string(quoted)
}

// codeLines joins the lines that are not empty. A line that is a single space is a blank line.
func codeLines(all ...string) string {
	var code strings.Builder
	for _, line := range all {
		if line != "" {
			code.WriteString(strings.TrimRight(line, " ") + "\n")
		}
	}
	return code.String()
}

// lineIf formats a line, or returns "" if the condition does not hold.
func lineIf(condition bool, format string, args ...any) string {
	return either(condition, fmt.Sprintf(format, args...), "")
}

func (s *clientSettings) shell() string {
	word := termtext.POSIXWord
	options := fmt.Sprintf("-h %s -p %d", word(s.Host), s.Port) +
		lineIf(s.hasTLS(), " --cafile %s", certs.InitCAFile) + lineIf(s.NeedsCertificate,
		" --cert client.crt --key client.key") + " \\\n " +
		lineIf(s.User != "", ` -u %s -P "$%s"`, word(s.User), passwordVariable)
	session, message := " -i "+word(s.ClientID)+" -c", " -q 1 -t "+word(s.Topic)
	// A publisher that has to use the same client ID would delete the session without -c.
	return codeLines("mosquitto_sub "+options+session+message+" -v", " ",
		"mosquitto_pub "+options+either(s.hasBoundID(), session, "")+message+" -m hello")
}

func (s *clientSettings) python() string {
	arguments := "mqtt.CallbackAPIVersion.VERSION2,\n    client_id=" + literal(s.ClientID) + ", clean_session=False" +
		lineIf(s.isWebSocket(), `, transport="websockets"`)
	return codeLines(
		lineIf(s.User != "", "import os"),
		"import paho.mqtt.client as mqtt",
		" ",
		"def on_connect(client, userdata, flags, reason, properties):",
		`    print("connect:", reason)`,
		"    client.subscribe("+literal(s.Topic)+", qos=1)",
		"    client.publish("+literal(s.Topic)+`, "hello", qos=1)`,
		" ",
		"client = mqtt.Client("+arguments+")",
		"client.on_connect = on_connect",
		"client.on_message = lambda client, userdata, m: print(m.topic, m.payload.decode())",
		lineIf(s.User != "", "client.username_pw_set(%s, os.environ[%q])", literal(s.User), passwordVariable),
		lineIf(s.hasTLS(), "client.tls_set(%q%s)", certs.InitCAFile, lineIf(s.NeedsCertificate, `, "client.crt", "client.key"`)),
		fmt.Sprintf("client.connect(%s, %d)", literal(s.Host), s.Port),
		"client.loop_forever()",
	)
}

func (s *clientSettings) javaScript() string {
	options := codeLines(
		lineIf(s.User != "", "  username: %s,\n  password: process.env.%s,", literal(s.User), passwordVariable),
		"  clientId: "+literal(s.ClientID)+",",
		"  clean: false,",
		lineIf(s.hasTLS(), "  ca: fs.readFileSync(%q),", certs.InitCAFile),
		lineIf(s.NeedsCertificate, "  cert: fs.readFileSync(%q),\n  key: fs.readFileSync(%q),", "client.crt", "client.key"),
	)
	return codeLines(
		lineIf(s.hasTLS(), `const fs = require("node:fs");`),
		`const mqtt = require("mqtt");`,
		" ",
		"const client = mqtt.connect("+literal(listenerURL(&s.Endpoint, s.Host))+", {\n"+options+"});",
		`client.on("connect", () => {`,
		"  client.subscribe("+literal(s.Topic)+", { qos: 1 });",
		"  client.publish("+literal(s.Topic)+`, "hello", { qos: 1 });`,
		"});",
		`client.on("message", (topic, payload) => console.log(topic, payload.toString()));`,
		`client.on("error", (error) => console.error(error.message));`,
	)
}
