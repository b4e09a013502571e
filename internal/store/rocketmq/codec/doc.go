// Package codec converts between MQTT messages and RocketMQ messages, one to one. It implements the
// format that the Java proxy writes, the properties that RocketMQ applications may set, and the
// naming of LMQs (RocketMQ's light message queues). It does no I/O.
package codec
