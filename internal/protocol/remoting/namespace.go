package remoting

import "strings"

// systemGroupPrefix starts the names of RocketMQ's own consumer groups, which have no namespace.
const systemGroupPrefix = "CID_RMQ_SYS_"

// IsSystemGroup reports whether brokers treat a consumer group as one of their own.
func IsSystemGroup(name string) bool { return strings.HasPrefix(name, systemGroupPrefix) }

// Namespace returns Options.Namespace.
func (c *Client) Namespace() string { return c.opts.Namespace }

// FullName returns the name under which RocketMQ knows a topic (NamespaceUtil.wrapNamespace).
func (c *Client) FullName(name string) string {
	if c.opts.Namespace == "" {
		return name
	}
	return c.opts.Namespace + "%" + name
}

// FullGroupName is FullName for a group.
func (c *Client) FullGroupName(name string) string {
	if IsSystemGroup(name) {
		return name
	}
	return c.FullName(name)
}

// addNamespace qualifies the topic and the group in the header of a request.
func (c *Client) addNamespace(cmd *command) {
	for i := range cmd.fields[:cmd.n] {
		switch f := &cmd.fields[i]; f.name {
		case "topic", "b":
			if !isScheduleTopic(f.text) {
				f.text = c.FullName(f.text)
			}
		case "consumerGroup", "a":
			f.text = c.FullGroupName(f.text)
		}
	}
}
