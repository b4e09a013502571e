// Package nodelog implements the logs that nodes share through RocketMQ system topics, such as the
// session log. Every node reads the whole log and builds its own view from it. Each queue has one
// Reader, which catches up and then tails the queue, and one Writer, which batches records while a
// send is in flight.
package nodelog
