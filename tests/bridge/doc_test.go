// Package bridge_test runs outgoing bridges against real processes: rocketmqtt, mosquitto and NATS.
// All of its tests need the tag long. Package internal/bridge has the quick ones.
package bridge_test
