package config

// permissionKeys returns the keys that control what clients may publish and read.
func permissionKeys() []Key {
	return []Key{
		key(ServiceConf, "aclFile", "", files(), func(c *Config) *string { return &c.ACL.File },
			"File of rules for what clients may publish and read, in the format of mosquitto's acl_file. "+
				"Changes take effect within a second. A relative path is resolved against the conf directory. "+
				"Default: every client may use every topic. See docs/guides/permissions.md.",
			mustAgreeAs(noRules), comparedIf(hasPredefinedListener)),
		key(ServiceConf, "deniedPublish", DeniedAcknowledge, oneOf(DeniedAcknowledge, DeniedClose),
			func(c *Config) *string { return &c.ACL.DeniedPublish },
			"How to respond when an MQTT 3 client publishes to a forbidden topic. "+
				"acknowledge drops the message but acknowledges it, and close disconnects the client. MQTT 5 clients always receive 0x87. "+
				"This key and deniedWill also apply to the content that a Go program's Validate refuses, with the code 0x99."),
		key(ServiceConf, "deniedWill", DeniedRefuse, oneOf(DeniedRefuse, DeniedDrop), func(c *Config) *string { return &c.ACL.DeniedWill },
			"How to respond when a client connects with a will whose topic it may not publish to. refuse rejects the connection "+
				"with 0x87. drop accepts it without the will and logs a warning; mosquitto also accepts such clients."),
		key(ServiceConf, "showPublishersTo", "", userNames(), func(c *Config) *[]string { return &c.ACL.ShowPublishersTo },
			"The users whose MQTT 5 subscriptions may ask for the publisher and the time of each message. "+
				"Default: nobody. See docs/guides/publishers.md.", mustAgreeAs(unordered(","))),
	}
}

func userNames() kind[[]string] {
	k := list(",", "user names separated by commas, or * for all clients", func(string) error { return nil })
	k.freeText = true
	return k
}
