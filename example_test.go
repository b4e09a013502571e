package rocketmqtt_test

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/rocketmqtt/rocketmqtt"
)

func Example() {
	broker, err := rocketmqtt.Start(context.Background(), rocketmqtt.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()

	client := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://" + broker.Addr()))
	client.Connect().Wait()
	defer client.Disconnect(0)

	received := make(chan mqtt.Message)
	client.Subscribe("hello/#", 1, func(_ mqtt.Client, m mqtt.Message) { received <- m }).Wait()
	client.Publish("hello/world", 1, false, "first message")
	m := <-received
	fmt.Println(m.Topic(), string(m.Payload()))
	// Output: hello/world first message
}

// Each device may use only the topics under its own name.
func ExampleOptions_access() {
	passwords := map[string]string{"pump": "secret"}
	broker, err := rocketmqtt.Start(context.Background(), rocketmqtt.Options{
		Authenticate: func(_ context.Context, c rocketmqtt.Client, password []byte) error {
			if want, known := passwords[c.Username]; !known || subtle.ConstantTimeCompare(password, []byte(want)) != 1 {
				return errors.New("wrong password")
			}
			return nil
		},
		Authorize: func(_ context.Context, c rocketmqtt.Client, action rocketmqtt.Action, topic string) error {
			if !strings.HasPrefix(topic, c.Username+"/") {
				fmt.Println(c.Username, "may not", action, "to", topic)
				return errors.New("not the device's topic")
			}
			return nil
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()

	for _, password := range []string{"guess", "secret"} {
		client := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://" + broker.Addr()).SetUsername("pump").SetPassword(password))
		if t := client.Connect(); t.Wait() && t.Error() != nil {
			fmt.Println(password, "is refused")
			continue
		}
		client.Subscribe("pump/#", 1, nil).Wait()
		client.Subscribe("valve/#", 1, nil).Wait()
		client.Disconnect(0)
	}
	// Output:
	// guess is refused
	// pump may not subscribe to valve/#
}

// Messages under sensors/ must be JSON. This client uses MQTT 3, which cannot report a refusal.
func ExampleOptions_validate() {
	broker, err := rocketmqtt.Start(context.Background(), rocketmqtt.Options{
		Validate: func(_ context.Context, c rocketmqtt.Client, m rocketmqtt.Incoming) error {
			if strings.HasPrefix(m.Topic, "sensors/") && len(m.Payload) > 0 && !json.Valid(m.Payload) {
				fmt.Println("refused a message from", c.ID)
				return errors.New("the payload is not JSON")
			}
			return nil
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()

	client := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://" + broker.Addr()).SetClientID("oven"))
	client.Connect().Wait()
	defer client.Disconnect(0)

	received := make(chan mqtt.Message)
	client.Subscribe("sensors/#", 1, func(_ mqtt.Client, m mqtt.Message) { received <- m }).Wait()
	client.Publish("sensors/oven", 1, false, "warm").Wait()
	client.Publish("sensors/oven", 1, false, `{"celsius":180}`)
	fmt.Println(string((<-received).Payload()))
	// Output:
	// refused a message from oven
	// {"celsius":180}
}

// touchesSecret reports whether a topic or a filter can refer to a topic under secret/.
func touchesSecret(topic string) bool {
	if rest, shared := strings.CutPrefix(topic, "$share/"); shared {
		_, topic, _ = strings.Cut(rest, "/")
	}
	first, _, _ := strings.Cut(topic, "/")
	return first == "secret" || first == "+" || first == "#"
}

// Authorize sees filters, so a rule that denies some topics has to allow for wildcards and groups.
func ExampleOptions_deny() {
	broker, err := rocketmqtt.Start(context.Background(), rocketmqtt.Options{
		Authorize: func(_ context.Context, _ rocketmqtt.Client, action rocketmqtt.Action, topic string) error {
			if touchesSecret(topic) {
				fmt.Println("denied:", action, topic)
				return errors.New("secret topics")
			}
			return nil
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()

	client := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://" + broker.Addr()))
	client.Connect().Wait()
	defer client.Disconnect(0)
	for _, filter := range []string{"public/#", "secret/key", "#", "+/key", "$share/g/secret/key", "$share/g/public/#"} {
		client.Subscribe(filter, 1, nil).Wait()
	}
	client.Publish("secret/key", 1, false, "forged").Wait()
	// Output:
	// denied: subscribe secret/key
	// denied: subscribe #
	// denied: subscribe +/key
	// denied: subscribe $share/g/secret/key
	// denied: publish secret/key
}

// A durable subscription continues after a restart, with the messages that it has missed.
func ExampleBroker_Subscribe() {
	check := func(err error) {
		if err != nil {
			log.Panic(err)
		}
	}
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "orders")
	check(err)
	defer func() { check(os.RemoveAll(dir)) }()
	orders := make(chan string)
	handle := func(_ context.Context, m rocketmqtt.Message) error {
		orders <- string(m.Payload)
		return nil // acknowledges the message
	}

	broker, err := rocketmqtt.Start(ctx, rocketmqtt.Options{Dir: dir})
	check(err)
	subscribed, pause := context.WithCancel(ctx)
	check(broker.Subscribe(subscribed, "orders/#", "billing", handle))
	check(broker.Publish(ctx, rocketmqtt.Message{Topic: "orders/new", Payload: []byte("first"), QoS: 1}))
	fmt.Println(<-orders)
	pause()
	check(broker.Publish(ctx, rocketmqtt.Message{Topic: "orders/new", Payload: []byte("second"), QoS: 1}))
	check(broker.Close())

	broker, err = rocketmqtt.Start(ctx, rocketmqtt.Options{Dir: dir})
	check(err)
	defer broker.Close()
	check(broker.Subscribe(ctx, "orders/#", "billing", handle))
	fmt.Println(<-orders)
	// Output:
	// first
	// second
}
