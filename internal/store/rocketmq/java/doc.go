// Package java lets rocketmqtt nodes coexist with Java proxies that share the RocketMQ cluster, and
// lets clients move between the two. While Java proxies are running, messages are also written to
// the LMQs (RocketMQ's light message queues) that their clients read from. Once no Java proxies
// remain, this package and the hooks that call it can be removed.
//
// For example, suppose that client c1 has received entries 0 to 41 of the LMQ %LMQ%t1%a% from a
// Java proxy. When c1 connects to a node and subscribes to t1/a, FindMissed returns the positions
// at which to read the messages of entry 42 and later. When c1 disconnects, MoveOffsets advances
// its LMQ offset, so that a Java proxy does not resend the messages that c1 received from the node.
package java
