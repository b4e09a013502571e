package config

import (
	"fmt"
	"path/filepath"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
)

// permissionKeys are about what clients may publish and read.
func permissionKeys() []Key {
	return []Key{
		key(ServiceConf, "aclFile", "", files(), func(c *Config) *string { return &c.ACLFile },
			"What clients may publish and read, as mosquitto's acl_file has it; a change takes effect within a second. A relative path starts at the conf directory. Default: everybody may use every topic. See docs/permissions.md."),
		key(ServiceConf, "deniedPublish", DeniedAcknowledge, oneOf(DeniedAcknowledge, DeniedClose), func(c *Config) *string { return &c.DeniedPublish },
			"What an MQTT 3 client hears that publishes to a topic where it may not: acknowledge, as if the message were taken, or close, the end of its connection. An MQTT 5 client is told 0x87."),
	}
}

// mostRules bounds a file with rules, in bytes: a rule has about 40.
const mostRules = 64 << 20

// Rules reads aclFile; nil: there is none. An error names it, and the line.
func (c *Config) Rules() (*acl.Rules, error) {
	if c.ACLFile == "" {
		return nil, nil
	}
	b, err := readUpTo(c.ACLFile, mostRules)
	if err != nil {
		return nil, err
	}
	if b, err = text(b); err != nil {
		return nil, fmt.Errorf("%s: %w", c.ACLFile, err)
	}
	return acl.Parse(filepath.Base(c.ACLFile), b)
}

// permissions sees that the file with rules can be used.
func (l *loader) permissions(confDir string) {
	c := l.config
	c.ACLFile = resolve(confDir, c.ACLFile)
	rules, err := c.Rules()
	switch {
	case err != nil:
		l.fail("%s: %w", l.where("aclFile"), err)
	case rules != nil:
		l.why["aclFile"] = fmt.Sprintf("%s; rules: %d", l.said["aclFile"].from, rules.Len())
	}
}
