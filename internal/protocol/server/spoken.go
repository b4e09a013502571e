package server

import (
	"bytes"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// protocol is what a client speaks, as far as its first bytes tell.
type protocol int

const (
	unknown protocol = iota
	speaksMQTT
	speaksTLS
	speaksHTTP
	speaksPROXY // what load balancers put in front, if they are told to
)

// spoken looks at the first bytes of a connection.
func spoken(b []byte) protocol {
	switch {
	case len(b) < 4:
	case b[0] == 0x10 && (bytes.Contains(b[:min(len(b), 12)], []byte("MQTT")) || bytes.Contains(b[:min(len(b), 14)], []byte("MQIsdp"))):
		return speaksMQTT
	case b[0] == 0x16 && b[1] == 3:
		return speaksTLS
	case bytes.HasPrefix(b, []byte("PROXY ")) || bytes.HasPrefix(b, []byte("\r\n\r\n\x00\r\nQUIT\n")):
		return speaksPROXY
	}
	for _, method := range []string{"GET ", "HEAD ", "POST ", "PUT ", "OPTIONS ", "CONNECT ", "PRI "} {
		if bytes.HasPrefix(b, []byte(method)) {
			return speaksHTTP
		}
	}
	return unknown
}

// wrongPort says that who speaks p is at the wrong port; nil: it is not, or nothing is known.
func (k Kind) wrongPort(p protocol) *mqtt.Error {
	say := func(reason, hint string) *mqtt.Error {
		return &mqtt.Error{Code: mqtt.MalformedPacket, Reason: reason, Facts: []any{"hint", hint}}
	}
	secure, web := k == TLS || k == WSS, k == WS || k == WSS
	switch {
	case p == speaksPROXY:
		return say("it begins with a PROXY header", "add the load balancer to proxyProtocolTrustedIPs, or turn the PROXY protocol off there")
	case p == speaksTLS && !secure:
		return say("it speaks TLS on a port without TLS", "MQTT over TLS is on mqttTlsPort, WebSocket over TLS on mqttWssPort")
	case p == speaksMQTT && secure:
		return say("it speaks MQTT without TLS on a port with TLS", "MQTT without TLS is on mqttPort")
	case p == speaksMQTT && web:
		return say("it speaks MQTT without WebSocket on a port of WebSocket", "MQTT without WebSocket is on mqttPort")
	case p == speaksHTTP && !web:
		return say("it speaks HTTP on a port of MQTT", "WebSocket is on mqttWsPort, metrics and health on exporterPort")
	case p == speaksHTTP && secure:
		return say("it speaks HTTP without TLS on a port with TLS", "WebSocket without TLS is on mqttWsPort")
	}
	return nil
}
