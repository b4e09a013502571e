// Package bridge_test runs outgoing bridges against real processes: rocketmqtt, mosquitto and NATS.
// Without a tag, it only follows the guide to copying topics. The tag mosquitto adds a selection
// against mosquitto, and the tag long adds the rest.
package bridge_test
