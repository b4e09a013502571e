//go:build mosquitto || long

// Package bridge_test runs outgoing bridges against real processes: rocketmqtt, mosquitto and NATS.
// Without the tag long, it runs only a selection against mosquitto.
package bridge_test
