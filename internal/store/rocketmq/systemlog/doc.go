// Package systemlog implements the logs that nodes share through RocketMQ system topics, such as
// the session log. Every node reads the whole log and builds its own local state, called a view,
// from it. Each queue has one Reader and one Writer. The Reader catches up and then tails the
// queue, and the Writer batches records while a send is in flight.
package systemlog
