package registry

// Prefix is the common prefix of the system topic names of one installation. Nodes form a cluster
// if and only if they use the same RocketMQ cluster and the same prefix.
//
// Every prefix begins with DefaultPrefix. All rocketmqtt versions reserve such names
// (topic.Reserved), so no client of any installation can publish or subscribe to the system topics
// of another installation.
type Prefix string

// DefaultPrefix is the prefix of an installation that does not choose one.
const DefaultPrefix Prefix = "MQTT_SYS_"

// Registry returns the name of the topic that holds the registry.
func (p Prefix) Registry() string { return string(p) + "TOPIC" }

// Sessions returns the name of the topic that holds the session log.
func (p Prefix) Sessions() string { return string(p) + "SESSION" }

// Retained returns the name of the topic that holds the log of retained messages.
func (p Prefix) Retained() string { return string(p) + "RETAINED" }

// Users returns the name of the topic that holds the list of users.
func (p Prefix) Users() string { return string(p) + "USERS" }

// Nodes returns the name of the topic through which nodes announce themselves and ask each other.
func (p Prefix) Nodes() string { return string(p) + "NODES" }
