package config

// permissionKeys are about what clients may publish and read.
func permissionKeys() []Key {
	return []Key{
		key(ServiceConf, "aclFile", "", files(), func(c *Config) *string { return &c.ACL.File },
			"What clients may publish and read, as mosquitto's acl_file has it; a change takes effect within a second. A relative path starts at the conf directory. Default: everybody may use every topic. See docs/permissions.md."),
		key(ServiceConf, "deniedPublish", DeniedAcknowledge, oneOf(DeniedAcknowledge, DeniedClose), func(c *Config) *string { return &c.ACL.DeniedPublish },
			"What an MQTT 3 client hears that publishes to a topic where it may not: acknowledge, as if the message were taken, or close, the end of its connection. An MQTT 5 client is told 0x87."),
	}
}
