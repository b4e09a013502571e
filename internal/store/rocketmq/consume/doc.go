// Package consume reads client messages from RocketMQ. For live delivery, it tails the topics that
// have subscribers and passes each new message, once and in order, to a callback called the sink.
// For catch-up, it reads older messages on behalf of sessions that were offline, using the topic
// index to skip messages that they do not need.
package consume
