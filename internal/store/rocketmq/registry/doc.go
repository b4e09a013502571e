// Package registry maps MQTT topics to RocketMQ topics, and creates a RocketMQ topic for each new
// first-level topic. It decides which RocketMQ topics belong to MQTT, and refuses the others.
//
// It also manages the registry, a system topic (MQTT_SYS_TOPIC) in which nodes store small records,
// called notes, for each other. Notes say which first-level topics have a RocketMQ topic and which
// queues the system logs use. Other packages can add their own kinds of notes to Registry.Notes.
// A running node rewrites each note before the brokers delete it.
package registry
