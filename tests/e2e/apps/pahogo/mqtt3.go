//go:build long

package main

import (
	"os"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

type client3 struct{ mqtt.Client }

func connect3(address string) (client, error) {
	c := mqtt.NewClient(mqtt.NewClientOptions().
		AddBroker(address).
		SetClientID(os.Getenv("CLIENT_ID")).
		SetUsername("app").
		SetPassword("secret").
		SetCleanSession(!isPersistent()).
		SetWill(os.Getenv("STATUS_TOPIC"), "offline", 1, true).
		SetOnConnectHandler(func(c mqtt.Client) { onConnect(client3{c}) }).
		SetConnectionLostHandler(func(_ mqtt.Client, err error) { report(err) }).
		SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) { onMessage(m.Payload()) }))
	token := c.Connect()
	token.Wait()
	return client3{c}, token.Error()
}

func (c client3) publish(topic string, qos byte, payload string, retain bool) {
	c.Publish(topic, qos, retain, payload)
}

func (c client3) subscribe(filter string) { c.Subscribe(filter, parseQoS(os.Getenv("QOS")), nil) }
