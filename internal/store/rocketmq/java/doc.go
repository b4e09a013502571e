// Package java implements coexistence with Java proxies that share the RocketMQ cluster, and lets
// clients move between them and rocketmqtt nodes. While Java proxies are running, messages are also
// written to the LMQs (RocketMQ's light message queues) that their clients read from. Once no Java
// proxies remain, this package and the hooks that call it can be removed.
//
// For example, suppose that client c1 has received entries 0 to 41 of the LMQ %LMQ%t1%a% from a
// Java proxy. When it connects to a node and subscribes to t1/a, FindMissed returns the positions
// of the messages from entry 42 on. When it disconnects, MoveOffsets advances its offset, so that a
// Java proxy would continue after the messages that it received from the node.
package java
