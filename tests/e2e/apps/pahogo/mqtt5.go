//go:build long

package main

import (
	"context"
	"fmt"
	"net/url"
	"os"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
)

type client5 struct{ *autopaho.ConnectionManager }

func connect5(address string) (client, error) {
	server, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	config := autopaho.ClientConfig{
		ServerUrls: []*url.URL{server},
		KeepAlive:  20, SessionExpiryInterval: 60, // as in autopaho's README
		ConnectUsername: "app", ConnectPassword: []byte("secret"),
		WillMessage:    &paho.WillMessage{Topic: os.Getenv("STATUS_TOPIC"), Payload: []byte("offline"), QoS: 1, Retain: true},
		OnConnectionUp: func(m *autopaho.ConnectionManager, _ *paho.Connack) { go onConnect(client5{m}) },
		OnConnectError: report,
		ClientConfig: paho.ClientConfig{
			ClientID:      os.Getenv("CLIENT_ID"),
			OnClientError: report,
			OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(r paho.PublishReceived) (bool, error) {
				onMessage(r.Packet.Payload)
				return true, nil
			}},
		},
	}
	if isPersistent() {
		config.SessionExpiryInterval = 3600
	}
	m, err := autopaho.NewConnection(context.Background(), config)
	return client5{m}, err
}

// publish does not wait for the acknowledgment, like the other libraries.
func (c client5) publish(topic string, qos byte, payload string, retain bool) {
	go func() {
		response, err := c.Publish(context.Background(), &paho.Publish{Topic: topic, QoS: qos, Retain: retain, Payload: []byte(payload)})
		if response != nil && response.ReasonCode >= 0x80 {
			fmt.Println("refused")
		}
		report(err)
	}()
}

func (c client5) subscribe(filter string) {
	options := []paho.SubscribeOptions{{Topic: filter, QoS: parseQoS(os.Getenv("QOS"))}}
	_, err := c.Subscribe(context.Background(), &paho.Subscribe{Subscriptions: options})
	report(err)
}
