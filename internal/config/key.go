package config

import (
	"errors"
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
)

// The conf files, in the order in which they are read.
const (
	ConnectConf = "connect.conf"
	ServiceConf = "service.conf"
	MetaConf    = "meta.conf"
)

func confFiles() []string { return []string{ConnectConf, ServiceConf, MetaConf} }

// Key declares one configuration key.
type Key struct {
	Name    string
	Aliases []string // alternative names
	// conf file whose sample lists the key; any of the files may set it
	File    string
	Default string // in conf file syntax; if empty, Doc explains the default
	Allowed string // description of the accepted values
	Doc     string // description for the documentation and the conf files
	Java    bool   // the Java proxy has a key with this name
	// if not empty, the reason why this key is accepted but ignored
	IgnoredReason string
	// how the key's effect differs from the Java proxy, if it does
	JavaDifference string
	JavaDefault    string              // the Java proxy's default, if it differs from ours
	Secret         bool                // the value is never displayed
	Redact         func(string) string // masks the secret parts of a value; may be nil
	KeepSpaces     bool                // leading and trailing whitespace is part of the value
	FreeText       bool                // the value may be any text, including quotes
	Reloadable     bool                // a change takes effect on SIGHUP, without a restart
	MustAgree      bool                // the nodes of a cluster need the same value

	field   string // last part of the name if the key belongs to a section
	isPath  bool
	set     func(*Config, string) error
	get     func(*Config) string
	suspect func(*Config) string // see kind.suspect; may be nil

	// These fields refine MustAgree, and may be nil. See mustAgreeAs and comparedIf.
	comparedForm func(string) string
	isCompared   func(*Config) bool

	needsSupport bool   // see mustBeSupported
	newDefaultIn string // see defaultChangedIn
}

// value returns the key's effective value in c, with secrets masked.
func (k *Key) value(c *Config) string {
	if k.get == nil {
		return ""
	}
	return k.mask(k.get(c))
}

// mask returns v with any secrets masked.
func (k *Key) mask(v string) string {
	switch {
	case k.Secret && v != "":
		return hidden
	case k.Redact != nil:
		return k.Redact(v)
	}
	return v
}

// hidden is displayed in place of a secret.
const hidden = redact.Mask

// Keys returns all keys in the order in which the conf files and the documentation list them.
func Keys() []Key {
	var all []Key
	for _, group := range [][]Key{
		listenKeys(), quicKeys(), listenerKeys(), exporterKeys(), consoleKeys(), connectionKeys(), clientKeys(), quotaKeys(),
		authKeys(), permissionKeys(), hookKeys(), storeKeys(), rocketmqKeys(), clusterKeys(), eventKeys(), prefixKeys(), logKeys(),
		memoryKeys(), policyKeys(), processKeys(), metaKeys(), javaKeys(),
	} {
		all = append(all, group...)
	}
	return all
}

type option func(*Key)

// java marks a key that the Java proxy also has.
func java(k *Key) { k.Java = true }

// differs records how a key's effect differs from its effect in the Java proxy. The text is printed
// after the key's name, so it must start with a verb.
func differs(how string) option { return func(k *Key) { k.JavaDifference = how } }

// javaDefault records the Java proxy's default for a key whose default is different here.
func javaDefault(def string) option { return func(k *Key) { k.JavaDefault = def } }

func secret(k *Key) { k.Secret = true }

// secretURL marks a key whose value is a URL. Its path and its query are masked, because they
// may contain a secret.
func secretURL(k *Key) { k.Redact = redact.MaskSetting }

// keepSpaces marks a key whose value must not be trimmed, because it has to match a value in
// another system byte for byte. The Java proxy does not trim values either.
func keepSpaces(k *Key) { k.KeepSpaces = true }

// reloadable marks a key that the node applies on SIGHUP.
func reloadable(k *Key) { k.Reloadable = true }

func alias(names ...string) option { return func(k *Key) { k.Aliases = names } }

// key declares a configuration key. The kind t parses its value, and the function field returns a
// pointer to the Config field that stores the result.
func key[T any](file, name, def string, t kind[T], field func(*Config) *T, doc string, opts ...option) Key {
	k := Key{
		Name: name, File: file, Default: def, Allowed: t.allowed, Doc: doc, FreeText: t.freeText, isPath: t.isPath,
		set: func(c *Config, s string) error {
			v, err := t.parse(s)
			var entry *entryError
			switch {
			case errors.As(err, &entry):
				return fmt.Errorf("%q: want %s", entry.value, t.allowed)
			case err != nil:
				return fmt.Errorf("want %s", t.allowed)
			}
			*field(c) = v
			return nil
		},
		get: func(c *Config) string { return t.format(*field(c)) },
	}
	if t.suspect != nil {
		k.suspect = func(c *Config) string { return t.suspect(*field(c)) }
	}
	for _, o := range opts {
		o(&k)
	}
	return k
}

// ignored declares Java proxy keys that accept any value and have no effect, all for the same
// reason.
func ignored(file, why string, names ...string) []Key {
	keys := make([]Key, len(names))
	for i, n := range names {
		keys[i] = Key{Name: n, File: file, Java: true, IgnoredReason: why}
	}
	return keys
}

// Changed returns the names of the keys that differ between two configurations and that require a
// restart to take effect.
func Changed(old, next *Config) []string {
	return slices.Concat(changedKeys(Keys(), old, next), changedSections(old, next), changedEncryption(old, next))
}

func changedKeys(keys []Key, old, next *Config) (names []string) {
	for _, k := range keys {
		if k.get != nil && !k.Reloadable && k.get(old) != k.get(next) {
			names = append(names, k.Name)
		}
	}
	return names
}

// index maps every name and alias to its key.
func index(keys []Key) map[string]*Key {
	m := make(map[string]*Key, len(keys))
	for i := range keys {
		m[keys[i].Name] = &keys[i]
		for _, a := range keys[i].Aliases {
			m[a] = &keys[i]
		}
	}
	return m
}
