// This program embeds a released broker, and leaves a backlog for a Go subscription and for the
// configured bridges and webhooks. Its arguments are the data directory and settings. It prints one
// line, and runs until its input ends.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"

	"github.com/rocketmqtt/rocketmqtt"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx, set := context.Background(), map[string]string{}
	for _, arg := range os.Args[2:] {
		key, value, _ := strings.Cut(arg, "=")
		set[key] = value
	}
	b, err := rocketmqtt.Start(ctx, rocketmqtt.Options{Dir: os.Args[1], Set: set})
	must(err)
	must(b.Subscribe(ctx, "shop/+/orders", "app", func(context.Context, rocketmqtt.Message) error { return errors.New("down") }))
	for i := range 600 { // more than any window
		must(b.Publish(ctx, rocketmqtt.Message{Topic: "shop/7/orders", Payload: fmt.Append(nil, i), QoS: byte(1 + i%2)}))
	}
	fmt.Println("published")
	_, _ = io.Copy(io.Discard, os.Stdin)
	must(b.Close())
}
