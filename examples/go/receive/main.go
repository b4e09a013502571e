// Command receive consumes a RocketMQ topic, and prints the messages that MQTT devices published.
//
//	go run ./receive 127.0.0.1:9876 fleet
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: receive NAMESRV TOPIC")
	}
	// the RocketMQ topic has the same name as the first level of the MQTT topics
	namesrv, topic := os.Args[1], os.Args[2]
	c, err := rocketmq.NewPushConsumer(
		consumer.WithNameServer([]string{namesrv}),
		consumer.WithGroupName("receive-"+topic),
		// A new consumer group starts with the oldest stored message.
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
	)
	check(err)
	fromDevices := consumer.MessageSelector{Type: consumer.TAG, Expression: "MQTT_COMMON"}
	check(c.Subscribe(topic, fromDevices, receive))
	check(c.Start())
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, os.Interrupt, syscall.SIGTERM)
	<-stop
	check(c.Shutdown())
}

// receive prints messages. The consumer calls it from several goroutines, by default with one
// message per call. A message may be delivered twice; use its UNIQ_KEY to detect duplicates.
func receive(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
	for _, m := range messages {
		payload := m.Body
		if m.GetProperty("IS_EMPTY_MSG") == "true" {
			payload = nil // the body is a placeholder, because RocketMQ rejects empty bodies
		}
		fmt.Printf("%s QoS %s: %s\n", m.GetProperty("originMqttTopic"), m.GetProperty("qosLevel"), payload)
	}
	return consumer.ConsumeSuccess, nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
