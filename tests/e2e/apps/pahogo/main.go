//go:build long

// Command pahogo is an app on Paho for Go. See tests/e2e/matrix_app_test.go. It uses
// paho.mqtt.golang for MQTT 3 and autopaho for MQTT 5, which both reconnect by default.
package main

import (
	"bufio"
	"fmt"
	"os"
	"strings"
)

// maxLine allows for a command with a payload of several megabytes.
const maxLine = 32 << 20

type client interface {
	publish(topic string, qos byte, payload string, retain bool)
	subscribe(filter string)
}

func main() {
	connect := connect3
	if os.Getenv("VERSION") == "5" {
		connect = connect5
	}
	c, err := connect("tcp://127.0.0.1:" + os.Getenv("PORT"))
	if err != nil {
		report(err)
		os.Exit(1)
	}

	in := bufio.NewScanner(os.Stdin)
	in.Buffer(nil, maxLine)
	for in.Scan() {
		words := strings.Fields(in.Text())
		if words[0] == "publish" {
			c.publish(words[1], parseQoS(words[2]), words[3], false)
		} else {
			c.subscribe(words[1])
		}
	}
}

func parseQoS(digit string) byte { return digit[0] - '0' }

func isPersistent() bool { return os.Getenv("PERSISTENT") != "" }

func onConnect(c client) {
	fmt.Println("connected")
	c.publish(os.Getenv("STATUS_TOPIC"), 1, "online", true)
	for filter := range strings.SplitSeq(os.Getenv("FILTERS"), ",") {
		c.subscribe(filter)
	}
}

func onMessage(payload []byte) { fmt.Printf("message %s\n", payload) }

func report(err error) {
	if err != nil {
		fmt.Println("error", err)
	}
}
